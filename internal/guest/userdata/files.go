package userdata

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"go.yaml.in/yaml/v3"
)

func indexed(path string, i int) string { return fmt.Sprintf("%s[%d]", path, i) }

// files reads write_files.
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
		if m.get("source") != nil { // the content would be missing
			p.unsupported("%s", at)
			continue
		}
		file := File{Permissions: 0o644}
		var content, encoding string
		if err := p.read(m, at, fields{
			"path": setText(&file.Path), "content": setText(&content), "encoding": setText(&encoding), "owner": setText(&file.Owner),
			"append": setBool(&file.Append), "defer": setBool(&file.Defer),
			"permissions": func(node *yaml.Node, path string) error {
				mode, err := number(node, path, 8) // with quotes or without
				file.Permissions = fs.FileMode(mode)
				if err == nil && mode > 0o7777 {
					err = unusable("%s, line %d: permissions must be at most 7777", path, node.Line)
				}
				return err
			},
		}); err != nil {
			return err
		}
		if !strings.HasPrefix(file.Path, "/") {
			return unusable("%s, line %d: path must begin with /", at, resolve(item).Line)
		}
		if file.Content, err = p.budget.decodeContent(content, encoding); err != nil {
			return unusable("%s, line %d: %w", at, resolve(item).Line, err)
		}
		p.plan.Files = append(p.plan.Files, file)
	}
	return nil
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
