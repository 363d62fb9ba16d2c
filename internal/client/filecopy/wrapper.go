package filecopy

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/filetree"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// volumeData is the directory in which Docker keeps the files of a volume.
const volumeData = "_data"

// wrapper is a directory that contains all files of an import, as after `tar -c DIRECTORY` or `docker cp`.
type wrapper struct {
	// dir is empty if there is no such directory.
	dir string
	// suspect is true if the service is unlikely to expect its files where the source has them.
	suspect bool
}

// findWrapper examines the listed files. If the user has packed or named their top directory, it may well contain only one other.
func (s *Source) findWrapper(hasTop, absolute bool) wrapper {
	if s.Dir != "" {
		return wrapper{}
	}
	chain := onlyDirectories(s.files)
	isVolumeData := func(dir string) bool { return path.Base(dir) == volumeData }
	if i := slices.IndexFunc(chain, isVolumeData); i >= 0 {
		return wrapper{chain[i], true}
	}
	if hasTop && !absolute {
		return wrapper{}
	}
	if i := slices.IndexFunc(chain, s.isNamedLikeData); i >= 0 {
		return wrapper{chain[i], true}
	}
	if len(chain) == 0 {
		return wrapper{suspect: absolute}
	}
	return wrapper{chain[len(chain)-1], absolute}
}

// isNamedLikeData also knows the names that Compose gives to volumes, which begin with that of their project.
func (s *Source) isNamedLikeData(dir string) bool {
	base := path.Base(dir)
	return slices.Contains(s.Names, base) || s.Target.VolumeKey != "" && strings.HasSuffix(base, "_"+s.Target.VolumeKey)
}

// onlyDirectories returns the directories that contain everything else, the outermost first.
func onlyDirectories(files []filetree.File) (chain []string) {
	for i := 1; i < len(files)-1 && files[i].Mode.IsDir(); i++ {
		dir := files[i].Path
		if slices.ContainsFunc(files[i+1:], func(f filetree.File) bool { return !project.Within(f.Path, dir) }) {
			break
		}
		chain = append(chain, dir)
	}
	return chain
}

// dirFlag returns the flag that selects a directory of the source.
func (s *Source) dirFlag(dir string) string {
	return "--import-dir " + printable.ShellQuote(s.Target.Name()+"="+dir)
}

// unwrap decides what to import from a source with a wrapper. A stream has been read by then, so it can only be refused.
func (c *Copy) unwrap(ctx context.Context, s *Source) error {
	w := s.wrapper
	if w == (wrapper{}) {
		return nil
	}
	if w.dir == "" {
		return errors.New(printable.Line(fmt.Sprintf("%s has absolute paths: select the directory with the data by adding %s, or all of them with %s",
			s.name(), s.dirFlag("DIRECTORY"), s.dirFlag("."))))
	}
	finding := printable.Line(fmt.Sprintf("all files of %s are in the directory %q", s.name(), w.dir))
	remedy := printable.Line(fmt.Sprintf("to import the contents of that directory, add %s; to import the directory itself, add %s", s.dirFlag(w.dir), s.dirFlag(".")))
	switch {
	case s.kind != archiveStream && c.User.CanAsk():
	case w.suspect:
		return fmt.Errorf("%s, where the service would not find them: %s", finding, remedy)
	default:
		c.warnf("%s, so %s also gets them in that directory; %s", finding, s.Target.Describe(), remedy)
		return nil
	}
	question := fmt.Sprintf("Note that %s. Do you want them at the top of %s instead?", finding, s.Target.Describe())
	agrees, err := c.User.Agrees(ctx, question)
	if err != nil {
		return err
	}
	if !agrees && w.suspect { // No is also the answer of someone who only presses Enter.
		return fmt.Errorf("canceled: %s", remedy)
	}
	if !agrees {
		s.Dir = filetree.Top
		return nil
	}
	s.Dir = w.dir
	return s.load(ctx)
}
