package userdata

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"mime/quotedprintable"
	"net/mail"
	"net/textproto"
	"regexp"
	"strings"
)

// generic lists the MIME types that do not identify the format of the content.
var generic = []string{
	"text/plain", "text/x-not-multipart", "application/octet-stream",
	"application/gzip", "application/gzip-compressed", "application/gzipped", "application/x-gzip",
	"application/x-gzip-compressed", "application/x-compress", "application/x-compressed",
}

const (
	maxParts = 1000
	// maxHeaders limits the headers of a message or part, in bytes.
	maxHeaders = 64 << 10
)

var errHeaders = unusable("its MIME headers are larger than %d KiB: check that an empty line follows them", maxHeaders>>10)

var errCutOff = unusable("its MIME parts end too early: it may be truncated")

// header matches the start of a MIME message: a header field, optionally preceded by an mbox "From
// " line.
var header = regexp.MustCompile(`^(From [^\n]*\n)?[A-Za-z][A-Za-z0-9-]*:`)

func isMessage(text []byte) bool {
	head := bytes.ToLower(text[:min(len(text), 4096)])
	return header.Match(text[:min(len(text), maxHeaders)]) && (bytes.Contains(head, []byte("mime-version:")) || bytes.Contains(head, []byte("content-type: multipart/")))
}

// message reads a single-part or multipart MIME message.
func (p *parser) message(text []byte) error {
	if bytes.HasPrefix(text, []byte("From ")) {
		_, text, _ = bytes.Cut(text, []byte("\n"))
	}
	if len(text) > maxHeaders && !bytes.Contains(text[:maxHeaders], []byte("\n\n")) && !bytes.Contains(text[:maxHeaders], []byte("\n\r\n")) {
		return errHeaders
	}
	m, err := mail.ReadMessage(bytes.NewReader(text))
	if err != nil {
		return unusable("its MIME headers cannot be parsed: check that an empty line follows them") // err quotes the line
	}
	_, parameters, _ := mime.ParseMediaType(m.Header.Get("Content-Type"))
	if boundary := parameters["boundary"]; boundary != "" && !bytes.Contains(text, []byte("--"+boundary+"--")) {
		p.advise("its MIME message has no closing boundary: check that it is complete, because the guest runs a truncated part too")
	}
	return p.body(textproto.MIMEHeader(m.Header), m.Body)
}

// body reads the body of a message or of a part.
func (p *parser) body(headers textproto.MIMEHeader, body io.Reader) error {
	if p.bodies++; p.bodies > maxParts {
		return unusable("it has more than %d parts", maxParts)
	}
	// Limit the depth, because nested data is scanned again at each level.
	if p.depth++; p.depth > maxDepth {
		return unusable("its MIME parts are nested more than %d levels deep: put them in one multipart message", maxDepth)
	}
	defer func() { p.depth-- }()
	if len(headers.Get("Content-Type"))+len(headers.Get("Content-Disposition")) > maxHeaders {
		return errHeaders
	}
	number := p.parts + 1
	kind, parameters, _ := mime.ParseMediaType(headers.Get("Content-Type"))
	if !strings.Contains(kind, "/") { // cloud-init reads an invalid type as text/plain
		kind = ""
	}
	if strings.HasPrefix(kind, "multipart/") {
		body = closed(body, parameters["boundary"])
		return p.multipart(multipart.NewReader(body, parameters["boundary"]))
	}
	switch encoding := strings.ToLower(headers.Get("Content-Transfer-Encoding")); encoding {
	case "", "7bit", "8bit", "binary":
	case "base64":
		body = base64.NewDecoder(base64.StdEncoding, body)
	case "quoted-printable":
		body = quotedprintable.NewReader(body)
	}
	content, err := p.budget.readAll(body)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return p.skip(errCutOff)
	}
	p.parts = number
	if err != nil {
		return p.skip(unusable("part %d cannot be read: %w", number, err))
	}
	name := fmt.Sprintf("part-%03d", number)
	if _, disposition, err := mime.ParseMediaType(headers.Get("Content-Disposition")); err == nil && disposition["filename"] != "" {
		name = safeName(disposition["filename"])
	}
	p.mergeHow = headers.Get("Merge-Type")
	if p.mergeHow == "" {
		p.mergeHow = headers.Get("X-Merge-Type")
	}
	defer func() { p.mergeHow = "" }()
	return p.part(content, kind, name)
}

func (p *parser) multipart(parts *multipart.Reader) error {
	for {
		part, err := parts.NextRawPart()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return errCutOff
		}
		if err := p.body(part.Header, part); err != nil {
			return err
		}
	}
}

// safeName returns the last element of a path. If a character has a special meaning in a path or a
// shell, safeName replaces it with an underscore.
func safeName(name string) string {
	name = name[strings.LastIndexAny(name, `/\`)+1:]
	name = name[:min(len(name), maxName)]
	return strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("._-", r) {
			return r
		}
		return '_'
	}, strings.TrimLeft(name, "."))
}
