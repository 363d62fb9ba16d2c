package storage

import (
	"bytes"
	"context"
	"crypto/md5" //nolint:gosec // S3 uses MD5 to detect a corrupted upload.
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// S3Config describes a location in an S3 bucket. Nothing is read from the environment.
type S3Config struct {
	// URL has the form https://HOST[:PORT]/BUCKET[/PREFIX]. The scheme can be http, and restic's prefix "s3:" is accepted.
	// For the large vendors, the bucket can also be a part of the host, and the scheme is optional.
	URL             string
	AccessKeyID     string
	SecretAccessKey string
	// Region is optional. Without it, the server is asked.
	Region string
	// Dial makes every connection, so it decides which addresses are reachable. It is required.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// RootCAs replaces the system's certificate authorities.
	RootCAs *x509.CertPool
}

type s3 struct {
	client         *minio.Core
	bucket, prefix string
	keys           *regexp.Regexp
}

var (
	keyPattern    = regexp.MustCompile(`^[[:graph:]]{1,512}$`)
	regionPattern = regexp.MustCompile(`^[\w.-]{0,64}$`)
	codePattern   = regexp.MustCompile(`^[A-Za-z]{1,64}$`)
)

// NewS3 returns a Backend for an existing bucket, or ErrInvalidLocation. It makes no request. The Backend uses no proxy,
// follows no redirect, and closes idle connections by itself.
func NewS3(c S3Config) (Backend, error) {
	u, bucket, prefix, err := parseS3URL(c.URL)
	if err != nil {
		return nil, invalidURL(err)
	}
	id, secret, region := strings.TrimSpace(c.AccessKeyID), strings.TrimSpace(c.SecretAccessKey), strings.TrimSpace(c.Region)
	switch {
	case !keyPattern.MatchString(id) || !keyPattern.MatchString(secret):
		return nil, fmt.Errorf("%w: S3 requires an access key ID and a secret access key, both in ASCII and without spaces", ErrInvalidLocation)
	case !regionPattern.MatchString(region):
		return nil, fmt.Errorf("%w: the region must be a name such as us-east-1", ErrInvalidLocation)
	case c.Dial == nil:
		return nil, fmt.Errorf("%w: S3Config.Dial is required", ErrInvalidLocation)
	}
	client, err := minio.NewCore(u.Host, &minio.Options{
		Creds: credentials.NewStaticV4(id, secret, ""), Secure: u.Scheme == "https", Region: region,
		Transport: newTransport(c), MaxRetries: quickRetries,
	})
	if err != nil {
		return nil, fmt.Errorf("%w: the url has the invalid host %.100q", ErrInvalidLocation, u.Host)
	}
	return &s3{client: client, bucket: bucket, prefix: prefix, keys: matchKeys(secret, id)}, nil
}

const redacted = "REDACTED"

// shortKey matches a key that can be a part of an ordinary word.
var shortKey = regexp.MustCompile(`^\w{1,7}$`)

// matchKeys matches the keys in a message, and a short key only as a whole word.
func matchKeys(keys ...string) *regexp.Regexp {
	var patterns []string
	for _, key := range keys {
		pattern := regexp.QuoteMeta(key)
		if shortKey.MatchString(key) {
			pattern = `\b` + pattern + `\b`
		}
		patterns = append(patterns, pattern)
	}
	return regexp.MustCompile(strings.Join(patterns, "|"))
}

// fail describes an error without the server's message, which is untrusted and can repeat a key.
func (s *s3) fail(ctx context.Context, err error) error {
	if ctx.Err() != nil && statusOf(err) == 0 {
		return unavailable(ctx.Err())
	}
	response := minio.ToErrorResponse(err)
	if response.StatusCode == 0 {
		var requestErr *url.Error
		if errors.As(err, &requestErr) {
			err = requestErr.Err
		}
		return unavailable(fmt.Errorf("the request to %s failed: %.300q", s.client.EndpointURL().Host, s.keys.ReplaceAllString(err.Error(), redacted)))
	}
	answer := fmt.Sprintf("%s answered with status %d", s.client.EndpointURL().Host, response.StatusCode)
	if codePattern.MatchString(response.Code) {
		answer += " (" + s.keys.ReplaceAllString(response.Code, redacted) + ")"
	}
	switch exceeded := exceededCap(response); {
	case exceeded != "":
		answer += "; the account has exceeded its " + exceeded + ", so raise that cap (at Backblaze B2, on the page Caps & Alerts)"
	case response.Code == "InvalidObjectState":
		answer += "; the file is in an archive storage class, so move the backups to a class with immediate access, and remove the bucket's rule that archives them"
	case response.StatusCode == http.StatusInsufficientStorage:
		return unavailable(fmt.Errorf("%w: %s; free some space on that server", ErrNoSpace, answer))
	case response.Code == minio.NoSuchBucket:
		answer += fmt.Sprintf("; create the bucket %q, or correct the url", s.bucket)
	case response.Code == "RequestTimeTooSkewed":
		answer += "; correct this machine's clock"
	case response.StatusCode == http.StatusForbidden || response.StatusCode == http.StatusUnauthorized:
		answer += fmt.Sprintf("; check the keys, and their permissions for the bucket %q", s.bucket)
	case isTemporary(response.StatusCode):
		answer += "; wait until the server works again"
	case response.StatusCode < http.StatusInternalServerError:
		answer += "; check the url and the region"
	}
	return unavailable(errors.New(answer))
}

// failWrite is like fail, but recognizes a key that may only read.
func (s *s3) failWrite(ctx context.Context, err error) error {
	response := minio.ToErrorResponse(err)
	if response.Code != minio.AccessDenied || exceededCap(response) != "" {
		return s.fail(ctx, err)
	}
	return unavailable(fmt.Errorf("%w: %s answered with status %d (%s); check the keys, and their permissions to write and delete in the bucket %q",
		ErrReadOnly, s.client.EndpointURL().Host, statusOf(err), minio.AccessDenied, s.bucket))
}

func (s *s3) Save(ctx context.Context, name string, data []byte) error {
	return s.put(ctx, name, data, false)
}

func (s *s3) Create(ctx context.Context, name string, data []byte) error {
	// Some servers ignore the condition of a conditional write.
	if _, err := s.Load(ctx, name, 0, 1); err == nil {
		return ErrExists
	} else if !errors.Is(err, ErrNotFound) {
		return err
	}
	return s.put(ctx, name, data, true)
}

func (s *s3) put(ctx context.Context, name string, data []byte, exclusive bool) error {
	if err := checkName(name); err != nil {
		return err
	}
	// The request signs the whole body, because not every server supports signed chunks.
	opts := minio.PutObjectOptions{DisableContentSha256: true}
	if exclusive {
		opts.SetMatchETagExcept("*")
	}
	md5Sum, shaSum := md5.Sum(data), sha256.Sum256(data) //nolint:gosec // S3 uses MD5 to detect a corrupted upload.
	// The HTTP transport can still read the body after a failed request has returned, so the body is a copy.
	body := bytes.Clone(data)
	err := retry(ctx, func(ctx context.Context) error {
		_, err := s.client.PutObject(ctx, s.bucket, s.prefix+name, bytes.NewReader(body), int64(len(body)),
			base64.StdEncoding.EncodeToString(md5Sum[:]), hex.EncodeToString(shaSum[:]), opts)
		return err
	})
	switch status := statusOf(err); {
	case err == nil:
		return nil
	case exclusive && status == http.StatusPreconditionFailed:
		return ErrExists
	case exclusive && status == http.StatusNotImplemented:
		return s.put(ctx, name, data, false)
	}
	return s.failWrite(ctx, err)
}

func (s *s3) Load(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	var data []byte
	err := retry(ctx, func(ctx context.Context) (err error) {
		data, err = s.get(ctx, name, offset, length)
		return err
	})
	switch response := minio.ToErrorResponse(err); {
	case response.StatusCode == http.StatusRequestedRangeNotSatisfiable:
		return nil, nil
	case response.Code == minio.NoSuchKey:
		// Any web server can answer with status 404. Only a list shows that the bucket exists.
		if _, err := s.List(ctx, name); err != nil {
			return nil, err
		}
		return nil, notFound(name)
	case err != nil:
		return nil, s.fail(ctx, err)
	}
	return data, nil
}

func (s *s3) get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	var opts minio.GetObjectOptions
	opts.Set("Range", fmt.Sprintf("bytes=%d-%d", offset, offset+max(length, 1)-1))
	body, info, header, err := s.client.GetObject(ctx, s.bucket, s.prefix+name, opts)
	if err != nil {
		return nil, err
	}
	defer func() { _ = body.Close() }()
	if offset > 0 && !strings.HasPrefix(header.Get("Content-Range"), fmt.Sprintf("bytes %d-", offset)) {
		return nil, errors.New("the server ignored the requested range")
	}
	buffer := bytes.NewBuffer(make([]byte, 0, max(0, min(length, info.Size))+bytes.MinRead))
	_, err = buffer.ReadFrom(io.LimitReader(body, length))
	return buffer.Bytes(), err
}

func (s *s3) List(ctx context.Context, dir string) ([]File, error) {
	files, err := s.list(ctx, dir, true)
	return slices.DeleteFunc(files, func(f File) bool { return strings.HasSuffix(f.Name, "/") }), err
}

func (s *s3) Children(ctx context.Context, dir string) (names []string, _ error) {
	entries, err := s.list(ctx, dir, false)
	for _, entry := range entries {
		names = append(names, entry.Name)
	}
	return names, err
}

// list also returns directories, whose names end with a slash.
func (s *s3) list(ctx context.Context, dir string, recursive bool) (files []File, _ error) {
	prefix, limit := s.prefix, maxChildren
	if recursive {
		limit = maxFiles
	}
	if dir != "." {
		if err := checkName(dir); err != nil {
			return nil, err
		}
		prefix += dir + "/"
	}
	seen := 0
	err := retry(ctx, func(ctx context.Context) error {
		files, seen = nil, 0
		for object := range s.client.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: prefix, Recursive: recursive}) {
			if seen++; object.Err != nil || seen > limit {
				return object.Err
			}
			if name, ok := strings.CutPrefix(object.Key, prefix); ok && len(name) <= maxNameLength && checkName(strings.TrimSuffix(name, "/")) == nil {
				files = append(files, File{Name: strings.Clone(name), Size: max(0, object.Size), ModTime: object.LastModified.UTC(), ETag: fmt.Sprintf("%.64s", object.ETag)})
			}
		}
		return ctx.Err() // The iterator ends without an error if the context ends.
	})
	switch {
	case err != nil:
		return nil, s.fail(ctx, err)
	case seen > limit:
		return nil, unavailable(fmt.Errorf("%.100q has more than %d entries; use a prefix that contains only backups", prefix, limit))
	}
	return files, nil
}

func (s *s3) Remove(ctx context.Context, name string) error {
	if err := checkName(name); err != nil {
		return err
	}
	err := retry(ctx, func(ctx context.Context) error {
		return s.client.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{})
	})
	if err == nil {
		return nil
	}
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		_, err := s.List(ctx, name)
		return err
	}
	return s.failWrite(ctx, err)
}
