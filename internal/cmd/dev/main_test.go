package dev_test

import (
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
)

func TestMain(m *testing.M) {
	testguest.RunAgent()
	testdev.Main(m)
}
