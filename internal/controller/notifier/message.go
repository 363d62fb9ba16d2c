package notifier

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"socialweb.computer/infra-apiserver/internal/problem"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// These limits are in bytes. They leave room for the last line, because ntfy turns more than 4,096
// bytes into an attachment, and Discord refuses more than 2,000 characters.
const (
	maxText = 3900
	maxChat = 1850
	// maxCause keeps a host's text from displacing the deadline and the remedy.
	maxCause = 700
)

// chatEscaper replaces each character that can mention a user or end a code block with one that looks
// similar. The chat services share no escape syntax, and only Slack can disable markup.
var chatEscaper = strings.NewReplacer("`", "'", "@", "＠", "<", "‹", ">", "›", "&", "＆")

// compose returns the text of a message. It counts the entries that do not fit.
func compose(heading string, b batch, format string) string {
	var entries []string
	for _, p := range b.appeared {
		entries = append(entries, describe(p))
	}
	for _, p := range b.ended {
		entries = append(entries, "Ended: "+p.Title())
	}
	for _, p := range b.lasting {
		entries = append(entries, "Reminder: "+describe(p))
	}
	text, limit := heading, maxText
	if format == FormatJSON {
		limit = maxChat
	}
	for i, entry := range entries {
		if len(text)+len(entry) > limit {
			return fmt.Sprintf("%s\n\nThis message omits %d more. To list all problems, run: kubectl infra status", text, len(entries)-i)
		}
		text += "\n\n" + entry
	}
	return text
}

func describe(p problem.Problem) string {
	// Receivers turn a URL into a link, even in plain text.
	p.Message = printable.Truncate(strings.ReplaceAll(p.Message, "://", "[:]//"), maxCause)
	return p.Text("kubectl infra", "")
}

// encode returns the body of a request, and its media type.
func encode(text, format string) (body []byte, mediaType string) {
	if format != FormatJSON {
		return []byte(text), "text/plain; charset=utf-8"
	}
	text = chatEscaper.Replace(text)
	body, _ = json.Marshal(map[string]string{"text": "```\n" + text + "\n```", "message": text}) //nolint:errchkjson // strings can be encoded
	return body, "application/json"
}

// accountName identifies the installation for an owner who has several.
func accountName(repos []v1alpha1.AtprotoRepo) string {
	repo := cmp.Or(mainRepo(repos), &v1alpha1.AtprotoRepo{})
	return printable.Excerpt(cmp.Or(repo.Status.Handle, repo.Status.DID, "infra-apiserver"), 100)
}
