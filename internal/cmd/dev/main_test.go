package dev_test

import (
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
)

func TestMain(m *testing.M) { testdev.Main(m) }
