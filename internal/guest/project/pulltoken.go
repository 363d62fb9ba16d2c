package project

import (
	"crypto/rand"
	"slices"
	"strings"
)

// tokenImages separates the random part of a token from the images to which the token is limited.
const tokenImages = " images="

// NewPullToken returns a token that makes the guest pin some images again, or all of them if none is given.
func NewPullToken(images ...string) string {
	if len(images) == 0 {
		return rand.Text()
	}
	return rand.Text() + tokenImages + strings.Join(images, ",")
}

// TokenSelects reports whether a new token makes the guest pin an image again.
func TokenSelects(token, image string) bool {
	_, images, limited := strings.Cut(token, tokenImages)
	return !limited || slices.Contains(strings.Split(images, ","), image)
}
