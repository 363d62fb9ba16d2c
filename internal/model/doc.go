// Package model contains the domain model that the server, the controllers and the clients share. Its
// subpackages perform no I/O, and depend only on the API types. Start with package compute.
package model
