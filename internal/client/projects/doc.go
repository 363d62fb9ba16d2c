// Package projects creates and updates Compose projects. It stores a project's Secret, and talks to the runner in its guest.
package projects
