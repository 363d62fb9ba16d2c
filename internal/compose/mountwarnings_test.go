package compose

import (
	"archive/tar"
	"fmt"
	"os"
	"testing"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestScriptWithWindowsLineEndingsIsNamed(t *testing.T) {
	for content, want := range map[string]string{
		"#!/bin/sh\r\nls\r\n": `^the script app/bin/start.sh has Windows line endings`,
		"#!/bin/sh\nls\r\n":   "^$",
		"text\r\n":            "^$",
		"":                    "^$",
	} {
		for _, source := range []string{"./app", "./app/bin/start.sh"} {
			project := mountOf(source + ":/app:ro")
			project["app/bin/start.sh"] = content
			assert.Regexp(t, want, warningsOf(t, project, Options{}))
		}
	}
}

func TestUserWhoCannotWriteAMountIsNamed(t *testing.T) {
	for attributes, want := range map[string]string{
		`user: "54321", volumes: ["./data:/data"]`:    "^the service web runs as user 54321, who cannot write data",
		`user: "54321", volumes: ["./data:/data:ro"]`: "^$",
		`user: "54321", volumes: ["./absent:/data"]`:  "^$",
	} {
		project := oneService(attributes)
		project["data/file"] = ""
		assert.Regexp(t, want, warningsOf(t, project, Options{}))
	}
}

func TestWhoCanWriteTheFilesOfAMac(t *testing.T) {
	for _, c := range []struct {
		user   string
		added  []string
		mode   int64
		denied bool
	}{
		{"1000", nil, 0o644, true}, {"1000:20", nil, 0o644, true}, {"1000:1000", nil, 0o664, true}, {"1000", nil, 0o664, true},
		{"501", nil, 0o644, false}, {"0:0", nil, 0o644, false}, {"node", nil, 0o644, false}, {"", nil, 0o644, false},
		{"1000", nil, 0o666, false}, {"1000", nil, 0o444, false}, {"1000:20", nil, 0o664, false}, {"1000", []string{"20"}, 0o664, false},
	} {
		var config types.ServiceConfig
		config.User, config.GroupAdd = c.user, c.added
		assert.Equal(t, c.denied, isDeniedWrite(&config, &tar.Header{Uid: 501, Gid: 20, Mode: c.mode}), c)
	}
}

func TestOnlyASampleOfAMountIsExamined(t *testing.T) {
	t.Chdir(t.TempDir())
	for i := range 2 * maxSampled {
		require.NoError(t, os.MkdirAll(fmt.Sprint(i%5, "/", i), 0o700))
	}
	assert.Len(t, sampleMount("."), maxSampled)
	assert.Empty(t, sampleMount("absent"))
}
