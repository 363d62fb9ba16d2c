//go:build !unix

package storage

func checkSpace(string, int) error { return nil }
