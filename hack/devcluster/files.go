package main

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/installation"
	"socialweb.computer/infra-apiserver/internal/testutil/testplane"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// kindFile marks a data directory, because one control plane cannot use the data of another.
const kindFile = "control-plane"

// portFile contains the port of the last start.
const portFile = "port"

// file returns a path in the data directory.
func (o *options) file(elements ...string) string {
	return filepath.Join(o.dataDir, filepath.Join(elements...))
}

func (o *options) pem(name string) string { return o.file("pki", name) }

// claimDataDir locks the data directory. It refuses one with other contents, which it might overwrite.
func (o *options) claimDataDir() (*installation.Lock, error) {
	if err := installation.CheckOwner(o.dataDir); err != nil {
		return nil, err
	}
	marker, _ := os.ReadFile(o.file(kindFile)) // The lock reports a directory that cannot be used.
	entries, _ := os.ReadDir(o.dataDir)
	hasData := slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() != "lock" && e.Name() != "lost+found" })
	if hasData && kind(marker) != o.kind {
		return nil, fmt.Errorf("--data-dir %q has files that make run-%s has not written: choose a new or empty directory", o.dataDir, o.kind)
	}
	lock, err := installation.AcquireLock(o.dataDir)
	if err != nil {
		return nil, err
	}
	if err := atomicfile.WritePrivate(o.file(kindFile), []byte(o.kind)); err != nil {
		return nil, errors.Join(err, lock.Release())
	}
	return lock, nil
}

// prepareFiles creates the directories and the certificates, and saves the port.
func (o *options) prepareFiles() error {
	for _, dir := range []string{"logs", "kubeconfigs", "backups"} {
		if err := os.MkdirAll(o.file(dir), 0o700); err != nil {
			return err
		}
	}
	if err := atomicfile.WritePrivate(o.file(portFile), fmt.Appendln(nil, o.port)); err != nil {
		return err
	}
	return o.ensureCertificates()
}

// ensureCertificates keeps the certificates of an earlier start, so that copies of the kubeconfig keep working. If one
// is missing, it replaces all, because they depend on each other.
func (o *options) ensureCertificates() error {
	files, err := newCertificates()
	if err != nil {
		return err
	}
	isMissing := func(name string) bool {
		info, err := os.Stat(o.pem(name))
		return err != nil || info.Size() == 0
	}
	if !slices.ContainsFunc(slices.Collect(maps.Keys(files)), isMissing) {
		return nil
	}
	if err := os.RemoveAll(o.file("pki")); err != nil {
		return err
	}
	for name, content := range files {
		if err := atomicfile.WritePrivate(o.pem(name), content); err != nil {
			return err
		}
	}
	return nil
}

// newCertificates returns the certificates for both kinds of control planes, by file name.
func newCertificates() (map[string][]byte, error) {
	pki, err := testplane.NewPKI()
	if err != nil {
		return nil, err
	}
	files, err := pki.Files(loopback.String(), loopback.String())
	if err != nil {
		return nil, err
	}
	admin, err := pki.Cluster.Client("kcp-admin", "system:kcp:admin")
	if err != nil {
		return nil, err
	}
	files["kcp-admin.crt"], files["kcp-admin.key"] = admin.Cert, admin.Key
	// The server accepts no administrator from the CA of the shards.
	shards, err := testplane.NewAuthority("shards")
	if err != nil {
		return nil, err
	}
	shard, err := shards.Client("system:kcp:shard:root", "system:masters")
	files["shard-ca.crt"], files["shard.crt"], files["shard.key"] = shards.PEM, shard.Cert, shard.Key
	return files, err
}

// clientOf returns the configuration of a client that presents one of the certificates to a server.
func (o *options) clientOf(server netip.AddrPort, certificate string) (*rest.Config, error) {
	c := &rest.Config{Host: "https://" + server.String(), QPS: -1}
	c.CAFile, c.CertFile, c.KeyFile = o.pem("ca.crt"), o.pem(certificate+".crt"), o.pem(certificate+".key")
	err := rest.LoadTLSFiles(c)
	c.CAFile, c.CertFile, c.KeyFile = "", "", ""
	return c, err
}

// kubeconfig returns the path of a program's identity.
func (o *options) kubeconfig(name string) string { return o.file("kubeconfigs", name) }

// newLog returns the path for a program's log, and keeps the log of the previous start beside it.
func (o *options) newLog(program string) string {
	path := o.file("logs", program+".log")
	_ = os.Rename(path, path+".old") // The first start has none.
	return path
}
