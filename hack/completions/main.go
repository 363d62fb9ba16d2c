// Command completions writes the bash, zsh and fish completion scripts of programs to a directory.
//
// Usage: completions DIRECTORY PROGRAM...
//
// A script asks its program for the candidates, so the script depends only on the program's name.
// A release therefore does not need to run programs that it has built for another platform.
package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) < 2 {
		return errors.New("usage: completions DIRECTORY PROGRAM [PROGRAM ...]")
	}
	for _, program := range args[1:] {
		cmd := &cobra.Command{Use: program}
		if err := errors.Join(
			cmd.GenBashCompletionFileV2(filepath.Join(args[0], program+".bash"), true),
			cmd.GenZshCompletionFile(filepath.Join(args[0], "_"+program)),
			cmd.GenFishCompletionFile(filepath.Join(args[0], program+".fish"), true),
		); err != nil {
			return err
		}
	}
	return nil
}
