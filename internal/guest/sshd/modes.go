//go:build linux

package sshd

import (
	"encoding/binary"
	"os"

	"golang.org/x/sys/unix"
)

// These tables map terminal mode opcodes to termios settings. A client uses the opcodes to describe
// its terminal. They are defined in section 8 of RFC 4254 and in RFC 8160.
var (
	characters = map[byte]int{
		1: unix.VINTR, 2: unix.VQUIT, 3: unix.VERASE, 4: unix.VKILL, 5: unix.VEOF, 6: unix.VEOL, 7: unix.VEOL2, 8: unix.VSTART,
		9: unix.VSTOP, 10: unix.VSUSP, 12: unix.VREPRINT, 13: unix.VWERASE, 14: unix.VLNEXT, 18: unix.VDISCARD,
	}
	inputModes = map[byte]uint32{
		30: unix.IGNPAR, 31: unix.PARMRK, 32: unix.INPCK, 33: unix.ISTRIP, 34: unix.INLCR, 35: unix.IGNCR, 36: unix.ICRNL,
		37: unix.IUCLC, 38: unix.IXON, 39: unix.IXANY, 40: unix.IXOFF, 41: unix.IMAXBEL, 42: unix.IUTF8,
	}
	localModes = map[byte]uint32{
		50: unix.ISIG, 51: unix.ICANON, 52: unix.XCASE, 53: unix.ECHO, 54: unix.ECHOE, 55: unix.ECHOK, 56: unix.ECHONL,
		57: unix.NOFLSH, 58: unix.TOSTOP, 59: unix.IEXTEN, 60: unix.ECHOCTL, 61: unix.ECHOKE, 62: unix.PENDIN,
	}
	outputModes = map[byte]uint32{70: unix.OPOST, 71: unix.OLCUC, 72: unix.ONLCR, 73: unix.OCRNL, 74: unix.ONOCR, 75: unix.ONLRET}
)

// unset is the value of a control character that is disabled.
const unset = 255

// setModes applies the client's terminal modes, such as the erase character, echo and UTF-8 input.
// It ignores baud rates and unknown modes.
func setModes(terminal *os.File, modes string) error {
	raw, err := terminal.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = raw.Control(func(fd uintptr) {
		var t *unix.Termios
		if t, failed = unix.IoctlGetTermios(int(fd), unix.TCGETS); failed == nil {
			applyModes(t, []byte(modes))
			failed = unix.IoctlSetTermios(int(fd), unix.TCSETS, t)
		}
	})
	if err != nil {
		return err
	}
	return failed
}

func applyModes(t *unix.Termios, modes []byte) {
	const length = 5 // a one-byte opcode and a four-byte value
	for ; len(modes) >= length && modes[0] != 0 && modes[0] < 160; modes = modes[length:] {
		mode, value := modes[0], binary.BigEndian.Uint32(modes[1:])
		if i, ok := characters[mode]; ok {
			if value == unset {
				value = 0
			}
			t.Cc[i] = byte(value)
		}
		set(&t.Iflag, inputModes[mode], value)
		set(&t.Lflag, localModes[mode], value)
		set(&t.Oflag, outputModes[mode], value)
	}
}

func set(flags *uint32, flag, value uint32) {
	*flags &^= flag
	if value != 0 {
		*flags |= flag
	}
}
