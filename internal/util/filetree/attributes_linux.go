package filetree

import (
	"fmt"
	"strings"

	"golang.org/x/sys/unix"
)

// readSized calls a function for the size of a value, and then for the value. It returns "" after an error, which means that the
// file system has no attributes, or that the file's content cannot be read either.
func readSized(read func([]byte) (int, error)) string {
	size, err := read(nil)
	if err != nil || size == 0 {
		return ""
	}
	value := make([]byte, size)
	if size, err = read(value); err != nil {
		return ""
	}
	return string(value[:size])
}

func readAttributes(local string) (values map[string]string) {
	names := readSized(func(to []byte) (int, error) { return unix.Llistxattr(local, to) })
	for name := range strings.SplitSeq(names, "\x00") {
		if !isKept(name) {
			continue
		}
		if values == nil {
			values = map[string]string{}
		}
		values[name] = readSized(func(to []byte) (int, error) { return unix.Lgetxattr(local, name, to) })
	}
	return values
}

// WriteAttributes adds attributes to a file or a directory. An ACL also changes the mode, so it must follow any chmod.
func WriteAttributes(local string, attributes []Attribute) error {
	for _, a := range attributes {
		if err := unix.Lsetxattr(local, a.Name, []byte(a.Value), 0); err != nil {
			return fmt.Errorf("the extended attribute %q cannot be stored: %w", a.Name, err)
		}
	}
	return nil
}

// RemoveAttributes removes the attributes of a file or a directory that a tree would keep.
func RemoveAttributes(local string) error {
	for name := range readAttributes(local) {
		if err := unix.Lremovexattr(local, name); err != nil {
			return fmt.Errorf("the extended attribute %q cannot be removed: %w", name, err)
		}
	}
	return nil
}
