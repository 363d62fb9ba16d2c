// Package model says what the API's annotations, conditions and provider names mean to the server, the
// controllers and the clients. Neither it nor its subpackages perform I/O. The subpackages interpret
// the kinds: start with package compute.
package model
