package localserver

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
	"go.etcd.io/etcd/server/v3/etcdserver/api/snap"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"google.golang.org/protobuf/proto"
)

// maxEtcdLog is the size in bytes at which etcd.log is truncated.
const maxEtcdLog = 8 << 20

// EtcdDatabase returns the path of the database file of the etcd in dir.
func EtcdDatabase(dir string) string { return filepath.Join(dir, "data", "member", "snap", "db") }

var errCheckFailed = errors.New("the check of its database has failed")

// evidenceOfDamage contains the errors that show that a file of the store is missing or has wrong contents.
var evidenceOfDamage = []error{
	errCheckFailed, io.ErrUnexpectedEOF, proto.Error, walpb.ErrCRCMismatch, snap.ErrCRCMismatch, snap.ErrNoDBSnapshot,
	wal.ErrCRCMismatch, wal.ErrFileNotFound, wal.ErrMetadataConflict, wal.ErrSliceOutOfRange, wal.ErrSnapshotMismatch, wal.ErrSnapshotNotFound,
}

// explainStoreError adds the likely cause and the remedy to an error that stops the etcd in dir.
func explainStoreError(dir string, err error) error {
	is := func(errno syscall.Errno) bool {
		// Match the text, because bbolt does not always wrap the underlying error.
		return strings.Contains(err.Error(), errno.Error())
	}
	var socket *net.OpError
	switch {
	case is(syscall.ENOSPC), is(syscall.EDQUOT):
		return fmt.Errorf("the disk of the store %s is full: free some space, and start again; the store is intact (%w)", dir, err)
	case is(syscall.EROFS), is(syscall.EIO):
		return fmt.Errorf("the disk of the store %s is read-only or failing: look for its errors in the kernel's log, repair it, and start again (%w)", dir, err)
	case is(syscall.EACCES), is(syscall.EMFILE), is(syscall.ENOMEM), is(syscall.EADDRINUSE), errors.Is(err, bolterrors.ErrTimeout):
		return fmt.Errorf("cannot use the store %s: %w", dir, err)
	case errors.As(err, &socket), is(syscall.EPERM), is(syscall.ENOLCK):
		return fmt.Errorf("cannot use the store %s: keep it on a local file system that allows writes, sockets and locks (%w)", dir, err)
	case !slices.ContainsFunc(evidenceOfDamage, func(evidence error) bool { return errors.Is(err, evidence) }):
		return fmt.Errorf("the store %s has failed for an unknown reason: start again, and if that fails too, keep the directory and read its file etcd.log (%w)", dir, err)
	}
	return fmt.Errorf("the store %s is damaged: run infra-apiserver standalone restore FILE, or if you have no backup, move that directory away, "+
		"start again and follow \"The store was lost\" in docs/recovery-operators.md; guests keep their disks (%w)", dir, err)
}

// checkStore detects damage early by reading etcd's whole database in dir. It does nothing if the
// database does not exist. Without this check, etcd would open the database in a goroutine, where a
// damaged page would end the process with a stack trace.
func checkStore(dir string) (err error) {
	path := EtcdDatabase(dir)
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0 {
		return nil // etcd rebuilds it from its log, or reports that it cannot
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%s: %.200s", path, fmt.Sprint(r))
		}
	}()
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true, Timeout: time.Second})
	if err != nil {
		return err
	}
	defer db.Close() //nolint:errcheck // only read
	return db.View(func(tx *bbolt.Tx) error {
		if tx.Size() > info.Size() {
			return fmt.Errorf("%s has %d of its %d bytes", path, info.Size(), tx.Size())
		}
		return tx.ForEach(func(name []byte, b *bbolt.Bucket) error {
			// If the database has keys, the write-ahead log must exist too. Without that log, etcd
			// would start as a new member and ignore every write.
			if first, _ := b.Cursor().First(); first != nil && string(name) == "key" {
				if logs, _ := filepath.Glob(filepath.Join(dir, "data", "member", "wal", "*.wal")); len(logs) == 0 {
					return errors.New("its write-ahead log is missing")
				}
			}
			return b.ForEach(func(_, _ []byte) error { return nil })
		})
	})
}

// newEtcdLogger returns a logger that writes warnings to the file etcd.log in dir. When etcd logs a
// fatal error, the process exits. The logger therefore also prints the cause of a fatal error to
// standard error, where the user can see it.
func newEtcdLogger(dir string) *zap.Logger {
	encoding := zap.NewProductionEncoderConfig()
	encoding.EncodeTime = zapcore.RFC3339TimeEncoder
	core := zapcore.NewCore(zapcore.NewJSONEncoder(encoding), zapcore.Lock(zapcore.AddSync(logFile(filepath.Join(dir, "etcd.log")))), zap.WarnLevel)
	return zap.New(core, zap.AddCaller(), zap.AddStacktrace(zap.PanicLevel), zap.ErrorOutput(zapcore.AddSync(io.Discard)),
		zap.WithFatalHook(exitWithRemedy(dir)), zap.WithPanicHook(exitWithRemedy(dir)))
}

// logFile is the path of a log whose size is limited to maxEtcdLog.
type logFile string

// Write implements io.Writer.
func (path logFile) Write(line []byte) (int, error) {
	flags := os.O_WRONLY | os.O_CREATE | os.O_APPEND
	if info, err := os.Stat(string(path)); err == nil && info.Size() > maxEtcdLog {
		flags |= os.O_TRUNC
	}
	f, err := os.OpenFile(string(path), flags, 0o600)
	if err != nil {
		return 0, err
	}
	n, err := f.Write(line)
	return n, errors.Join(err, f.Close())
}

// exitWithRemedy is a logger hook that exits the process after a fatal error of etcd. The string is
// the path of etcd's directory.
type exitWithRemedy string

// OnWrite implements zapcore.CheckWriteHook.
func (dir exitWithRemedy) OnWrite(entry *zapcore.CheckedEntry, fields []zapcore.Field) {
	if isEarlyElection(entry.Message) {
		return
	}
	err := errors.New(entry.Message)
	for _, field := range fields {
		if cause, ok := field.Interface.(error); ok {
			err = fmt.Errorf("%w: %w", err, cause)
		}
	}
	fmt.Fprintln(os.Stderr, "Error:", explainStoreError(string(dir), err))
	os.Exit(1)
}

// isEarlyElection recognizes a harmless race at the start of etcd 3.7, for which Raft has only a message. etcd can compact
// the entries that it has replayed before it tells Raft that they are applied. If an election is due at that moment, Raft
// cannot search them for a pending change of the members. There is none, which Raft also concludes if its logger returns.
func isEarlyElection(message string) bool {
	return strings.HasPrefix(message, "error scanning unapplied entries") && strings.HasSuffix(message, raft.ErrCompacted.Error())
}
