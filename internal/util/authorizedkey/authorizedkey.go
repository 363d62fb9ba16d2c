// Package authorizedkey formats and parses the authorized_keys line with which a guest trusts its requester,
// and creates SSH keys.
package authorizedkey

import "regexp"

// Line returns an authorized_keys line that trusts an SSH certificate authority. The line accepts
// only certificates for the given principal. The principal is the record key of the rfp for which
// the guest's disk is created.
func Line(principal, authority string) string {
	return `cert-authority,principals="` + principal + `" ` + authority
}

var principalOption = regexp.MustCompile(`^cert-authority,principals="([^",]+)" `)

// Principal returns the principal of a line, or "" if other software wrote the line.
func Principal(line string) string {
	if match := principalOption.FindStringSubmatch(line); match != nil {
		return match[1]
	}
	return ""
}
