package installation

import (
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"socialweb.computer/infra-apiserver/internal/provider/machinehost"
	hostingv1alpha1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// defaultImages has the URL of a specific Debian build for each architecture. The URL of the latest build is
// unsuitable, because its checksum changes.
var defaultImages = map[string]string{
	"amd64": "https://cloud.debian.org/images/cloud/trixie/20261103-2651/debian-13-genericcloud-amd64-20261103-2651.qcow2" +
		"#sha512=d25999de0770d4cde1be72c299ba3ad94eac7ea8fd4d18f8cc86c69df69337e2e8a91d64465a9bfd8f2a78c566fcbcb0842eacc91c09efdef72d719d9f13b535",
	"arm64": "https://cloud.debian.org/images/cloud/trixie/20261103-2651/debian-13-genericcloud-arm64-20261103-2651.qcow2" +
		"#sha512=5d3ecec46fd29605db4084388a1e2eb82fd19a80202898f962840ea73793261de721e505e3877c829ae86c37fdd2f6c205b0b3b1337a89d0d4b98d9081adc0c2",
}

// DefaultImage returns the image that this version of the software offers by default on this architecture.
func DefaultImage() hostingv1alpha1.OfferedImage {
	return hostingv1alpha1.OfferedImage{Name: "debian-13", Source: defaultImages[runtime.GOARCH], Description: "Debian 13 cloud image"}
}

// PinImage returns the image that the host should offer. The source is either a local path or a URL
// with a checksum. If the source is empty, PinImage returns the default image, Debian 13.
func PinImage(source string) (image hostingv1alpha1.OfferedImage, err error) {
	if source == "" {
		return DefaultImage(), nil
	}
	if !strings.Contains(source, "://") {
		if source, err = fileSource(source); err != nil {
			return image, err
		}
	}
	return hostingv1alpha1.OfferedImage{Name: "custom", Source: source}, machinehost.CheckSource(source)
}

// fileSource converts a local path to a file URL. Unless the path is a directory, the URL includes
// the file's checksum.
func fileSource(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	source := &url.URL{Scheme: "file", Path: path}
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close() //nolint:errcheck // only read
	if info, err := f.Stat(); err != nil || info.IsDir() {
		return source.String(), err
	}
	sum := sha256.New()
	_, err = io.Copy(sum, f)
	source.Fragment = "sha256=" + hex.EncodeToString(sum.Sum(nil))
	return source.String(), err
}
