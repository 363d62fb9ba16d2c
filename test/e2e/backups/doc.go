// Package backups tests that a guest's data outlives its host, and that the owner learns of each problem.
//
// A requester and its hosts run as separate installations with local guests, and the tests act only
// through kubectl and its plugin. The tests require root, because PostgreSQL runs as another user inside a guest.
package backups
