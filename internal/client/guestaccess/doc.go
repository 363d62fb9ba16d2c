// Package guestaccess logs in to guests over SSH, and reads their logs.
package guestaccess
