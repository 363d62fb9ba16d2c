package storage

import (
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"
)

// exceededCap names the cap of a Backblaze B2 account that has caused a response, or returns "". B2's S3 API uses the
// code AccessDenied for both caps and missing permissions, so only the message tells them apart.
func exceededCap(response minio.ErrorResponse) string {
	message := strings.ToLower(response.Message)
	switch {
	case response.StatusCode != http.StatusForbidden || !strings.Contains(message, "cap exceeded"):
		return ""
	case strings.Contains(message, "download"):
		return "daily cap on downloads (bandwidth or Class B transactions)"
	case strings.Contains(message, "storage"):
		return "cap on stored data"
	case strings.Contains(message, "transaction"):
		return "daily cap on requests"
	}
	return "usage cap"
}

// CapWarning describes the default caps of a bucket's vendor if backups can exceed them, and otherwise returns "".
func CapWarning(url string) string {
	u, _, _, err := parseS3URL(url)
	if err != nil || !strings.HasSuffix(strings.ToLower(u.Hostname()), ".backblazeb2.com") {
		return ""
	}
	return "a free Backblaze B2 account allows 2,500 reads and 1 GB of downloads a day, which a few guests or one restore can exceed.\n" +
		"Backups and restores then fail until the next day. Raise the caps on the account's page Caps & Alerts."
}
