package userdata

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestUnconditionalAccountCommand(t *testing.T) {
	for text, want := range map[string]string{
		"#!/bin/sh\nset -e; useradd -m app":                              "useradd",
		"#!/bin/sh\r\nif true; then\r\n:\r\nfi\r\nsudo groupadd app\r\n": "groupadd",
		"#cloud-config\nruncmd:\n- [useradd, -m, app]":                   "useradd",
		"#cloud-config\nbootcmd:\n- adduser --gecos '' app":              "adduser",
		"#cloud-config\nusers: [{name: app}]":                            "",
		"#!/bin/sh\ngetent passwd app || useradd -m app":                 "",
		"#!/bin/sh\nif ! id app; then\n  useradd app\nfi":                "",
		"#!/bin/sh\n# useradd app\necho useradd app":                     "",
		"#!/bin/sh\ngroupadd -f a\nadduser --system b\nadduser b a":      "",
	} {
		require.Equal(t, want, new(Inspector).UnconditionalAccountCommand([]byte(text)), text)
	}
}
