//go:build e2e

package standalone

import "socialweb.computer/infra-apiserver/internal/testutil/testbrowser"

// approve opens an authorization page in Chromium, signs in and approves. It returns the address of the last page.
func (m *machine) approve(address, password string) string {
	m.Helper()
	page := testbrowser.Start(m, testbrowser.Options{
		Prefix: []string{"nsenter", "--target", m.pid, "--net", "--mount"}, Hosts: []string{pdsHost, siteHost}, ThirdParty: true,
	})
	defer page.Close()
	page.Open(address)
	page.Fill("Password", password+testbrowser.Enter)
	page.Press("Authorize")
	page.Wait(`location.href.includes('code=') && location.host !== '` + pdsHost + `'`)
	return testbrowser.Eval[string](page, "location.href")
}
