package api

import (
	"bytes"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"k8s.io/component-base/metrics/legacyregistry"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testetcd"
)

// logs is everything that the servers of this process have logged.
var logs testbinary.Buffer

// shared manages the resources that all tests share, such as the certificates and the reference
// PDS. It holds their temporary directory and their cleanup functions.
var shared struct {
	dir string
	tb  *testbinary.TB
}

// secrets contains the strings that must not appear in any log or metric.
var secrets struct {
	sync.Mutex
	words []string
}

func registerSecret(words ...string) {
	secrets.Lock()
	defer secrets.Unlock()
	secrets.words = append(secrets.words, words...)
}

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) (code int) {
	flag.Parse()
	// The tests spend most of their time waiting, so run more tests in parallel than there are
	// CPUs.
	if err := flag.Set("test.parallel", "12"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	testbinary.CaptureLog(&logs, "4")
	dir, err := os.MkdirTemp("", "infra-api-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	shared.dir, shared.tb = dir, testbinary.New(dir)
	// Export spans soon after they end.
	if err := os.Setenv("OTEL_BSP_SCHEDULE_DELAY", "100"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer func() {
		shared.tb.Cleanups()
		testetcd.Stop()
		if err := os.RemoveAll(dir); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}()
	code = m.Run()
	klog.Flush()
	if file := os.Getenv("API_TEST_LOG"); file != "" {
		if err := os.WriteFile(filepath.Clean(file), logs.Bytes(), 0o600); err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
	}
	faults := append(logFaults(), secretsIn("/metrics", metricsText())...)
	if len(faults) > 0 {
		fmt.Fprintln(os.Stderr, "FAIL: the logs or metrics contain", strings.Join(faults, "; "))
		return 1
	}
	return code
}

// metricsText returns the output of /metrics, which all servers in the process share.
func metricsText() []byte {
	w := httptest.NewRecorder()
	legacyregistry.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", http.NoBody))
	return w.Body.Bytes()
}

// secretsIn returns a message for each registered secret that appears in text.
func secretsIn(where string, text []byte) (out []string) {
	secrets.Lock()
	defer secrets.Unlock()
	// The tokens share a few prefixes, so one search for a prefix rules out many of them.
	hasPrefix := map[string]bool{"": false}
	for i, w := range secrets.words {
		prefix := w[:min(len(w), 16)]
		if _, searched := hasPrefix[prefix]; !searched {
			hasPrefix[prefix] = bytes.Contains(text, []byte(prefix))
		}
		if hasPrefix[prefix] && bytes.Contains(text, []byte(w)) {
			out = append(out, fmt.Sprintf("secret %d in %s", i, where))
		}
	}
	return out
}

// logFaults returns a message for each secret, panic or internal error in the log.
func logFaults() []string {
	text := logs.Bytes()
	out := secretsIn("the log", text)
	for _, line := range strings.Split(string(text), "\n") {
		if strings.Contains(line, "SHOULD NOT HAPPEN") || strings.Contains(line, "Observed a panic") || strings.Contains(line, "DATA RACE") {
			out = append(out, line)
		}
	}
	return out
}
