// Package guestdata backs up a guest's data, and carries it to a new guest in a move, a resize or a restore.
package guestdata
