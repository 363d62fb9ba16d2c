// Package errorlog logs the error of a repeated call once, instead of at every attempt.
package errorlog

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"k8s.io/klog/v2"
	"k8s.io/utils/lru"
)

const (
	// maxCalls limits the memory. The error of a call that is forgotten is logged again.
	maxCalls = 4096
	// maxText limits the length of a logged error, in characters.
	maxText = 2000
)

// Log remembers the last error of each call. Its zero value is ready for concurrent use.
type Log struct {
	once sync.Once
	last *lru.Cache // from call to the text of its error
}

type call struct {
	message string
	subject any
}

// Report logs an error, unless the previous report with this message and subject had the same one. Report a
// success as a nil error, so that a failure which returns is logged again. The subject must be comparable.
func (l *Log) Report(ctx context.Context, err error, message string, subject any, keysAndValues ...any) {
	l.once.Do(func() { l.last = lru.New(maxCalls) })
	key := call{message, subject}
	if err == nil {
		l.last.Remove(key)
		return
	}
	text := fmt.Sprintf("%.*s", maxText, strings.Join(strings.Fields(err.Error()), " ")) // the log quotes a single line
	if last, _ := l.last.Get(key); last != text && ctx.Err() == nil {
		l.last.Add(key, text)
		klog.FromContext(ctx).WithCallDepth(1).Info(message, append([]any{"err", text}, keysAndValues...)...)
	}
}
