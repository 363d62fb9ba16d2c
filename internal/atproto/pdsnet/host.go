package pdsnet

import (
	"fmt"
	"net/url"
	"strings"
)

// NormalizeHost validates a PDS URL and returns its scheme and host in lowercase, without a path.
// This normalized URL identifies the PDS in budgets, event sources and messages.
func NormalizeHost(raw string) (string, error) {
	u, err := url.Parse(raw)
	if err != nil {
		return "", fmt.Errorf("PDS URL: %w", err)
	}
	if (u.Scheme != "https" && u.Scheme != "http") || u.Host == "" {
		return "", fmt.Errorf("PDS URL %q: want http(s)://host", raw)
	}
	if u.User != nil || u.RawQuery != "" || u.Fragment != "" || strings.Trim(u.Path, "/") != "" {
		return "", fmt.Errorf("PDS URL %q: want scheme and host only", u.Redacted())
	}
	return strings.ToLower(u.Scheme) + "://" + strings.ToLower(u.Host), nil
}
