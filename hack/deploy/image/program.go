package image

import (
	"debug/elf"
	"errors"
	"fmt"
	"io"
)

// checkProgram returns an error unless r is a statically linked binary for arch.
func checkProgram(r io.ReaderAt, arch string) error {
	f, err := elf.NewFile(r)
	if err != nil {
		return err
	}
	if want := map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64}[arch]; f.Machine != want {
		return fmt.Errorf("the binary is built for %s, not for %s", f.Machine, arch)
	}
	for _, p := range f.Progs {
		if p.Type == elf.PT_INTERP {
			return errors.New("the binary is not statically linked: build it with CGO_ENABLED=0")
		}
	}
	return nil
}
