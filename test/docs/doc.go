// Package docs checks the Markdown files of the repository.
package docs
