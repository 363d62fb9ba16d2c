//go:build !linux

package testguest

// RunAgent does nothing, because guests require Linux.
func RunAgent() {}
