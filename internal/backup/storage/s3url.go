package storage

import (
	"errors"
	"fmt"
	"net/url"
	"path"
	"regexp"
	"strings"

	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// vendorHost matches the endpoints of AWS, Backblaze B2, Cloudflare R2, Hetzner and DigitalOcean. The first group is the
// bucket, if the name starts with one. For another server, that cannot be told from the name.
var vendorHost = regexp.MustCompile(`^(?:(.+)\.)?(` +
	`s3(?:\.dualstack)?(?:[.-][a-z]+(?:-[a-z]+)+-\d+)?\.amazonaws\.com(?:\.cn)?|` +
	`s3\.[a-z0-9-]+\.backblazeb2\.com|` +
	`[0-9a-f]{32}(?:\.eu|\.fedramp)?\.r2\.cloudflarestorage\.com|` +
	`[a-z]+\d+\.your-objectstorage\.com|` +
	`[a-z]+\d+(?:\.cdn)?\.digitaloceanspaces\.com)$`)

// CanonicalS3URL converts any accepted form of S3Config.URL to https://HOST/BUCKET/PREFIX, or returns ErrInvalidLocation.
func CanonicalS3URL(raw string) (string, error) {
	u, bucket, prefix, err := parseS3URL(raw)
	if err != nil {
		return "", invalidURL(err)
	}
	return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: path.Join("/", bucket, prefix)}).String(), nil
}

func invalidURL(err error) error {
	return fmt.Errorf("%w: %w; use the form https://HOST/BUCKET/PREFIX", ErrInvalidLocation, err)
}

// parseS3URL never quotes the whole URL, because a user can have put keys into it.
func parseS3URL(raw string) (u *url.URL, bucket, prefix string, err error) {
	raw = strings.TrimSpace(raw)
	if rest, ok := strings.CutPrefix(raw, "s3:"); ok && !strings.HasPrefix(rest, "//") {
		if raw = rest; !strings.Contains(rest, "://") {
			raw = "https://" + rest
		}
	}
	if host, _, _ := strings.Cut(raw, "/"); vendorHost.MatchString(strings.ToLower(host)) {
		raw = "https://" + raw
	}
	if strings.ContainsAny(raw, "@?#") {
		return nil, "", "", errors.New("the url must not contain keys, a query or a fragment")
	}
	if u, err = url.Parse(raw); err != nil {
		return nil, "", "", errors.New("the url is malformed")
	}
	if u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" {
		return nil, "", "", errors.New("the url must start with https:// or http:// and the server's name")
	}
	if match := vendorHost.FindStringSubmatch(strings.ToLower(u.Host)); len(match) > 0 && match[1] != "" {
		u.Host, u.Path = strings.Replace(match[2], ".cdn.", ".", 1), "/"+match[1]+u.Path
	}
	bucket, prefix, _ = strings.Cut(strings.TrimSuffix(strings.TrimPrefix(u.Path, "/"), "/"), "/")
	switch {
	case bucket == "":
		return nil, "", "", errors.New("the url names no bucket")
	case s3utils.CheckValidBucketName(bucket) != nil:
		return nil, "", "", fmt.Errorf("the url has the invalid bucket name %.70q", bucket)
	case prefix == "":
		return u, bucket, "", nil
	case checkName(prefix) != nil || len(prefix) > 400:
		return nil, "", "", fmt.Errorf("the url has the invalid prefix %.70q", prefix)
	}
	return u, bucket, prefix + "/", nil
}
