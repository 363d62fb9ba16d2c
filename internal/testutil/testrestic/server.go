package testrestic

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
)

// Server serves the repositories in a directory with version 2 of restic's REST protocol. Debian
// does not package restic's own server.
type Server string

func (s Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	path := filepath.Join(string(s), filepath.Clean(r.URL.Path))
	if dir, name := filepath.Split(path); filepath.Base(dir) == "data" && len(name) > 2 {
		path = filepath.Join(dir, name[:2], name) // A repository in a directory has this layout.
	}
	var err error
	switch isDir := strings.HasSuffix(r.URL.Path, "/"); {
	case r.Method == http.MethodPost && isDir: // Each upload creates its own directory.
	case r.Method == http.MethodPost:
		err = storeUpload(path, r.Body)
	case r.Method == http.MethodDelete:
		err = os.Remove(path)
	case isDir:
		err = listUploads(w, path)
	default:
		http.ServeFile(w, r, path)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
}

func storeUpload(path string, body io.Reader) error {
	data, err := io.ReadAll(body)
	if err != nil {
		return err
	}
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, data, 0o600))
}

func listUploads(w http.ResponseWriter, dir string) error {
	pattern := "*"
	if filepath.Base(dir) == "data" {
		pattern = "*/*"
	}
	entries, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil {
		return err
	}
	type file struct {
		Name string `json:"name"`
		Size int64  `json:"size"`
	}
	files := []file{}
	for _, entry := range entries {
		info, err := os.Stat(entry)
		if err != nil {
			return err
		}
		files = append(files, file{info.Name(), info.Size()})
	}
	w.Header().Set("Content-Type", "application/vnd.x.restic.rest.v2")
	return json.NewEncoder(w).Encode(files)
}
