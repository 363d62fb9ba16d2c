package userdata

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

func indexed(path string, i int) string { return fmt.Sprintf("%s[%d]", path, i) }

// files parses the write_files key.
func (p *parser) files(node *yaml.Node, path string) error {
	list, err := items(node, path, false)
	if err != nil {
		return err
	}
	for i, item := range list {
		at := indexed(path, i)
		m, err := toMapping(item, 0)
		if err != nil {
			return err
		}
		if m.get("source") != nil { // content from a URL is not supported, so skip the whole file
			p.unsupported("%s", at)
			continue
		}
		file := File{Permissions: 0o644}
		var content, encoding string
		if err := p.read(m, at, fields{
			"path": setText(&file.Path), "content": setText(&content), "encoding": setText(&encoding), "owner": setText(&file.Owner),
			"append": setBool(&file.Append), "defer": setBool(&file.Defer),
			"permissions": func(node *yaml.Node, path string) (err error) {
				if node.Tag != "!!null" {
					file.Permissions, err = p.permissions(node, path)
				}
				return err
			},
		}); err != nil {
			return err
		}
		if file.Path == "" {
			return unusable("%s, line %d: path is required", at, resolve(item).Line)
		}
		file.Path = filepath.Clean("/" + file.Path)
		if file.Content, err = p.budget.decodeContent(content, encoding); err != nil {
			return unusable("%s, line %d: %w", at, resolve(item).Line, err)
		}
		p.plan.Files = append(p.plan.Files, file)
	}
	return nil
}

// missingZero matches modes such as 644, which are meant to be octal but lack the leading zero. If
// 644 were read as a decimal number, the result would be the useless mode 01204.
var missingZero = regexp.MustCompile(`^[1-7]?[67][0-7]{2}$`)

// permissions parses a file mode. A string is read as octal. A number follows the rules of YAML
// 1.1, because YAML and JSON libraries write 0644 as 420. However, a number that matches
// missingZero is read as octal.
func (p *parser) permissions(node *yaml.Node, path string) (fs.FileMode, error) {
	value, err := text(node, path)
	if err != nil {
		return 0, err
	}
	digits, base := strings.TrimPrefix(value, "0o"), 8
	switch {
	case node.Tag != "!!int":
	case missingZero.MatchString(value):
		p.advise("%s: cloud-init reads %s as a decimal number: write '0%s'", path, value, value)
	default:
		digits, base = value, 0
	}
	mode, err := strconv.ParseUint(digits, base, 32)
	if err != nil || mode > 0o7777 {
		return 0, unusable("%s, line %d: expected a mode such as '0644', at most '7777'", path, node.Line)
	}
	return fs.FileMode(mode), nil
}

func (b *budget) decodeContent(content, encoding string) ([]byte, error) {
	data := []byte(content)
	encoding = strings.ToLower(strings.TrimSpace(encoding))
	compressed := false
	switch encoding {
	case "", "text/plain":
	case "b64", "base64":
	case "gz", "gzip", "gz+b64", "gz+base64", "gzip+b64", "gzip+base64":
		compressed = true
	default:
		return nil, errors.New("unknown encoding: use base64, gzip or gz+b64")
	}
	if strings.Contains(encoding, "b64") || strings.Contains(encoding, "base64") {
		var err error
		if data, err = decodeBase64(content); err != nil {
			return nil, errors.New("the content is not valid base64")
		}
	}
	if !compressed {
		return data, nil
	}
	return b.gunzip(data)
}
