package userdata

import (
	"encoding/base64"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
)

const configHeader = "#cloud-config\n"

func numbered(n int, line func(i int) string) string {
	var b strings.Builder
	for i := range n {
		b.WriteString(line(i))
	}
	return b.String()
}

// aliasedFile returns a cloud-config that writes the same compressed 1 MiB file n times. It repeats
// the file with YAML aliases.
func aliasedFile(n int) string {
	content := base64.StdEncoding.EncodeToString([]byte(gzipped(strings.Repeat("x", 1<<20))))
	return configHeader + "write_files:\n- &f {path: /f, encoding: gz+b64, content: " + content + "}\n" + strings.Repeat("- *f\n", n-1)
}

// If user data expands beyond the size limit, the parser rejects it and states the reason. The
// parser's memory use must stay bounded. The test is not parallel, because it counts the
// allocations of the whole process.
func TestBudget(t *testing.T) {
	const tooLarge, tooMany = "larger than 16 MiB", "more than 100000 YAML values"
	repeat := strings.Repeat
	parts := func(n int, content string) string {
		return message(slices.Repeat([]string{"text/plain", encoded(gzipped(content))}, n)...)
	}
	merges := numbered(18, func(i int) string {
		return fmt.Sprintf("m%d: &m%[1]d {<<: [%s]}\n", i+1, repeat(fmt.Sprintf("*m%d,", i), 9))
	})
	nested := numbered(500, func(i int) string {
		return fmt.Sprintf("Content-Type: multipart/mixed; boundary=b%dx\n\n--b%[1]dx\n", i)
	})
	for name, c := range map[string]struct{ data, want string }{
		"nested merges":       {configHeader + "m0: &m0 {s3cret: b}\n" + merges + "<<: *m18", tooMany},
		"alias of itself":     {configHeader + "s3cret: &a [*a, *a]", "refers to itself"},
		"aliases of a file":   {aliasedFile(500), tooLarge},
		"aliases of a text":   {configHeader + "a: &a " + repeat("s3cret", 2000) + "\nb: &b [" + repeat("*a,", 100) + "]\nruncmd: [" + repeat("*b,", 100) + "]", tooLarge},
		"aliases of names":    {configHeader + "a: &a " + repeat("u,", 1000) + "\nusers: [" + repeat("*a,", 1000) + "]", tooMany},
		"quoted arguments":    {configHeader + "a: &a x" + repeat("'", 10_000) + "\nruncmd: [[" + repeat("*a,", 1000) + "]]", tooLarge},
		"unknown anchor":      {configHeader + "password: *s3cret", "unknown anchor"},
		"names in binary":     {configHeader + "users: !!binary " + repeat("dSx1LHUs", 100_000), tooMany},
		"compressed script":   {gzipped("#!/bin/sh\n" + repeat("x", maxSize)), tooLarge},
		"gzip within gzip":    {encoded(gzipped(repeat(gzipped(repeat("#", 1<<20)), 1000))), tooLarge},
		"compressed nodes":    {gzipped(configHeader + "runcmd: [" + repeat("a,", 2<<20) + "]"), tooMany},
		"compressed comments": {gzipped(configHeader + repeat("#\n\n", 1<<20)), tooMany},
		"bytes of all parts":  {parts(100, "#!/bin/sh\n"+repeat("x", 1<<20)), tooLarge},
		"nodes of all parts":  {parts(100, configHeader+"runcmd: ["+repeat("a,", 10_000)+"]"), tooMany},
		"oversized part":      {message("text/x-shellscript", "#!/bin/sh\n"+repeat("x", maxSize)), tooLarge},
		"nested multiparts":   {nested, "nested more than"},
		"many headers":        {gzipped("MIME-Version: 1.0\n" + repeat("a: b\n", 1<<20) + "\n#!/bin/sh"), "headers are larger"},
		"long header":         {message("text/"+repeat("s3cret", 20_000), "#!/bin/sh"), "headers are larger"},
		"malformed header":    {"MIME-Version: 1.0\necho s3cret\n\n", "headers cannot be parsed"},
		"tag prefix":          {configHeader + "%TAG ! " + repeat("x", 30_000) + "\n---\nruncmd: [" + repeat("!a b,", 5000) + "]", "%TAG"},
	} {
		t.Run(name, func(t *testing.T) {
			data := []byte(c.data)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			_, err := Parse(data)
			runtime.ReadMemStats(&after)
			if !errors.Is(err, ErrUnusable) || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "s3cret") {
				t.Errorf("got %.300v, want %q", err, c.want)
			}
			if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 8*maxSize {
				t.Errorf("allocated %d MiB, want at most %d", allocated>>20, 8*maxSize>>20)
			}
		})
	}
}

func TestLargeUserDataWithinTheBudget(t *testing.T) {
	t.Parallel()
	keys := numbered(40_000, func(i int) string { return fmt.Sprintf("k%d: v\n", i) })
	plan, err := Parse([]byte(aliasedFile(15) + strings.Repeat("k", 1000) + ": v\n" + keys))
	if err != nil {
		t.Fatal(err)
	}
	if len(plan.Files) != 15 || len(plan.Files[14].Content) != 1<<20 {
		t.Errorf("got %d files, want 15 of 1 MiB", len(plan.Files))
	}
	if names := strings.Join(plan.Unsupported, ","); len(names) > 1000 || !strings.HasSuffix(names, "and more") {
		t.Errorf("the unsupported keys take %d bytes of the status: %.200s", len(names), names)
	}
}
