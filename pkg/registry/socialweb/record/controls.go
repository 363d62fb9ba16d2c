package record

import (
	"strings"
	"unicode"
)

// The kubectl tool prints the fields of an object almost unchanged. A record's author could
// therefore send escape sequences to the terminal of anyone who runs "kubectl describe". To prevent
// this, the object has a question mark in place of each control character. The record keeps its
// original text. User data is exempt, because a guest must receive it unchanged.

// maskControls replaces the characters that control a terminal or change the display order of text.
// It keeps line breaks and tabs. The result is never longer than s, so it stays within the field's
// length limit.
func maskControls(s string) string {
	const firstBidiOverride = '\u202a' // The earlier bidirectional controls are marks that ordinary text contains.
	lines := strings.Split(s, "\r\n")
	for i, line := range lines {
		lines[i] = strings.Map(func(r rune) rune {
			if r != '\n' && r != '\t' && unicode.IsControl(r) || r >= firstBidiOverride && unicode.Is(unicode.Bidi_Control, r) {
				return '?'
			}
			return r
		}, line)
	}
	return strings.Join(lines, "\r\n")
}

// maskContract applies maskControls to the free-form text of a contract. Validation restricts the other fields.
func maskContract(c map[string]any) {
	for _, key := range []string{"policy", "image", "architecture", "isolation", "computeKind", "restartToken"} {
		if s, ok := c[key].(string); ok {
			c[key] = maskControls(s)
		}
	}
	if args, ok := c["policyArgs"].([]any); ok {
		masked := make([]any, len(args))
		for i, arg := range args {
			masked[i] = arg
			if s, ok := arg.(string); ok {
				masked[i] = maskControls(s)
			}
		}
		c["policyArgs"] = masked
	}
}
