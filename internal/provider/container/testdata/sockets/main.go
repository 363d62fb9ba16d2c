//go:build 386

// Command sockets prints which sockets a 32-bit x86 program can create. It connects to nothing.
package main

import (
	"syscall"
	"unsafe"
)

const (
	sysSocket, sysSocketcall = 359, 102
	callSocket               = 1
	familyVsock              = 40
)

func main() {
	_, _, errno := syscall.Syscall(sysSocket, syscall.AF_INET, syscall.SOCK_STREAM, 0)
	println("socket(AF_INET)", errno == 0)
	_, _, errno = syscall.Syscall(sysSocket, familyVsock, syscall.SOCK_STREAM, 0)
	println("socket(AF_VSOCK)", errno == 0)
	_, _, errno = syscall.Syscall(sysSocketcall, callSocket, uintptr(unsafe.Pointer(&[3]uintptr{familyVsock, syscall.SOCK_STREAM})), 0)
	println("socketcall(AF_VSOCK)", errno == 0)
}
