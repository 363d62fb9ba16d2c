package machinehost

import (
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"fmt"
	"hash"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// image is a parsed image reference of a workload. It has one of these forms:
//
//	https://example.com/debian-13.qcow2#sha512=…  a cloud image to download
//	file:///srv/images/debian-13.qcow2#sha256=…   a cloud image on this host
//	file:///srv/images/small                      a directory with vmlinuz and initrd
type image struct {
	from *url.URL
	// algorithm is sha256 or sha512, and digest is hexadecimal. Both are empty for a directory.
	algorithm, digest string
}

// String returns the image's location without the parts that can contain credentials.
func (i *image) String() string {
	return (&url.URL{Scheme: i.from.Scheme, Host: i.from.Host, Path: i.from.Path}).String()
}

// key identifies the image and its source.
func (i *image) key() string { return i.from.String() + "#" + i.digest }

// checkDirectory verifies that an image without a checksum is a directory that contains a kernel
// and an initrd.
func (i *image) checkDirectory() error {
	for _, name := range []string{kernel, initrd} {
		if _, err := os.Stat(filepath.Join(i.from.Path, name)); err != nil {
			return provider.Refuse(provider.CodeImageUnknown, err)
		}
	}
	return nil
}

// newHash returns the hash function of the image's checksum.
func (i *image) newHash() hash.Hash {
	if i.algorithm == "sha512" {
		return sha512.New()
	}
	return sha256.New()
}

// isFile reports whether path exists and is not a directory. An image that is a file requires a
// checksum.
func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.IsDir()
}

var checksumFragment = regexp.MustCompile(`^(sha256=[0-9a-f]{64}|sha512=[0-9a-f]{128})$`)

func parseImage(source string) (*image, error) {
	u, err := url.Parse(source)
	switch {
	case err != nil:
		return nil, errors.New("image: not a valid URL") // The parser's error may contain a password.
	case u.Scheme == "file" && (u.Host != "" || !filepath.IsAbs(u.Path)), u.Scheme != "file" && u.Host == "":
		return nil, fmt.Errorf("image %s: use the form https://example.com/debian-13.qcow2#sha256=… or "+
			"file:///srv/images/debian-13.qcow2#sha256=…", u.Redacted())
	case u.Scheme != "file" && u.Scheme != "https" && u.Scheme != "http":
		return nil, fmt.Errorf("image %s: the scheme must be https, http or file", u.Redacted())
	}
	fragment := u.Fragment
	u.Fragment = ""
	switch {
	case checksumFragment.MatchString(fragment):
		algorithm, digest, _ := strings.Cut(fragment, "=")
		return &image{u, algorithm, digest}, nil
	case u.Scheme == "file" && fragment == "" && !isFile(u.Path):
		return &image{from: u}, nil
	}
	return nil, fmt.Errorf("image %s: a checksum is required: append #sha256= and 64 lowercase hexadecimal digits, or #sha512= and 128", u.Redacted())
}

// cachedName matches the file name of an image in the cache, without its extension.
var cachedName = regexp.MustCompile(`^[0-9a-f]{64,128}$`)
