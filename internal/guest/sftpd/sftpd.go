// Package sftpd is the SFTP server for guests that do not have OpenSSH's sftp-server.
package sftpd

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"
)

// These are the packet types, flags and status codes of draft-ietf-secsh-filexfer-02.
const (
	typeOpen     = 3
	typeClose    = 4
	typeWrite    = 6
	typeFstat    = 8
	typeRemove   = 13
	typeMkdir    = 14
	typeRmdir    = 15
	typeRealpath = 16
	typeStatus   = 101
	typeHandle   = 102
	typeName     = 104
	typeAttrs    = 105

	openAppend = 0x4

	attrSize        = 0x1
	attrOwner       = 0x2
	attrPermissions = 0x4

	statusOK         = 0
	statusNoSuchFile = 2
	statusDenied     = 3
	statusFailure    = 4
)

// maxPacket is the maximum packet size that both OpenSSH and package sftp accept.
const maxPacket = 256 << 10

// message contains the leading fields of an SFTP packet. It is used for requests that name a path
// or a handle, and for replies that contain a handle.
type message struct {
	Type uint8
	ID   uint32
	Name string
	Rest []byte `ssh:"rest"`
}

// server is the state of one client.
type server struct {
	library net.Conn
	// The appending map contains the handles of the files that were opened in append mode.
	appending map[string]bool
}

// Serve serves one client until the input stream ends. Relative paths start at the working
// directory.
func Serve(in io.Reader, out io.Writer) error {
	ours, theirs := net.Pipe()
	// Do not give package sftp a working directory. Without one, it passes paths such as link/.. to
	// the kernel unchanged, and the kernel resolves them correctly.
	library, err := sftp.NewServer(theirs)
	if err != nil {
		return err
	}
	ended := make(chan error, 1)
	go func() { ended <- errors.Join(library.Serve(), theirs.Close()) }()
	s := &server{library: ours, appending: map[string]bool{}}
	err = s.serve(bufio.NewReader(in), out)
	return errors.Join(err, ours.Close(), <-ended)
}

func (s *server) serve(in io.Reader, out io.Writer) error {
	for {
		request, err := readPacket(in)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		reply, err := s.answer(request)
		if err != nil {
			return err
		}
		if err := writePacket(out, reply); err != nil {
			return err
		}
	}
}

func (s *server) answer(request []byte) ([]byte, error) {
	var m message
	if ssh.Unmarshal(request, &m) != nil {
		return s.forward(request)
	}
	switch m.Type {
	case typeRemove:
		return status(m.ID, syscall.Unlink(m.Name)), nil
	case typeRmdir:
		return status(m.ID, syscall.Rmdir(m.Name)), nil
	case typeMkdir:
		return status(m.ID, syscall.Mkdir(m.Name, directoryMode(m.Rest))), nil
	case typeRealpath:
		path, err := realPath(m.Name)
		if err != nil {
			return status(m.ID, err), nil
		}
		return ssh.Marshal(struct {
			Type           uint8
			ID, Count      uint32
			Name, LongName string
			Attributes     uint32
		}{typeName, m.ID, 1, path, path, 0}), nil
	case typeOpen:
		reply, err := s.forward(request)
		var handle message
		if err == nil && ssh.Unmarshal(reply, &handle) == nil && handle.Type == typeHandle && binary.BigEndian.Uint32(m.Rest)&openAppend != 0 {
			s.appending[handle.Name] = true
		}
		return reply, err
	case typeWrite:
		if s.appending[m.Name] {
			return s.append(&m)
		}
	case typeClose:
		delete(s.appending, m.Name)
	}
	return s.forward(request)
}

// append writes at the end of the file, and ignores the offset in the request.
func (s *server) append(write *message) ([]byte, error) {
	reply, err := s.forward(ssh.Marshal(message{Type: typeFstat, ID: write.ID, Name: write.Name}))
	if err != nil || reply[0] != typeAttrs {
		return reply, err
	}
	const sizeAt = 1 + 4 + 4 // after the type, the ID and the flags; the library always reports the size
	copy(write.Rest, reply[sizeAt:sizeAt+8])
	return s.forward(ssh.Marshal(write))
}

func (s *server) forward(request []byte) ([]byte, error) {
	if err := writePacket(s.library, request); err != nil {
		return nil, err
	}
	return readPacket(s.library)
}

// directoryMode returns the permissions in a request's attributes, or the default.
func directoryMode(attributes []byte) uint32 {
	if len(attributes) < 4 {
		return 0o777
	}
	flags, at := binary.BigEndian.Uint32(attributes), 4
	if flags&attrSize != 0 {
		at += 8
	}
	if flags&attrOwner != 0 {
		at += 8
	}
	if flags&attrPermissions == 0 || len(attributes) < at+4 {
		return 0o777
	}
	return binary.BigEndian.Uint32(attributes[at:]) & 0o7777
}

// realPath resolves symbolic links. The last element of the path does not have to exist, because
// clients resolve the destination of an upload before they create it.
func realPath(path string) (string, error) {
	if !filepath.IsAbs(path) {
		dir, err := os.Getwd()
		if err != nil {
			return "", err
		}
		path = dir + "/" + path // Join would remove .. before the links are resolved
	}
	resolved, err := filepath.EvalSymlinks(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return resolved, err
	}
	dir, name := filepath.Split(strings.TrimRight(path, "/"))
	resolved, err = filepath.EvalSymlinks(dir)
	return filepath.Join(resolved, name), err
}

func status(id uint32, err error) []byte {
	code, text := uint32(statusOK), "Success"
	switch {
	case err == nil:
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR), errors.Is(err, syscall.ELOOP):
		code, text = statusNoSuchFile, "No such file"
	case errors.Is(err, fs.ErrPermission):
		code, text = statusDenied, "Permission denied"
	default:
		code, text = statusFailure, err.Error()
	}
	return ssh.Marshal(struct {
		Type           uint8
		ID, Code       uint32
		Text, Language string
	}{typeStatus, id, code, text, ""})
}

func readPacket(r io.Reader) ([]byte, error) {
	var length uint32
	if err := binary.Read(r, binary.BigEndian, &length); err != nil {
		return nil, err
	}
	if length == 0 || length > maxPacket {
		return nil, fmt.Errorf("invalid SFTP packet of %d bytes: the limit is %d", length, maxPacket)
	}
	packet := make([]byte, length)
	_, err := io.ReadFull(r, packet)
	return packet, err
}

func writePacket(w io.Writer, packet []byte) error {
	_, err := w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(packet))), packet...))
	return err
}
