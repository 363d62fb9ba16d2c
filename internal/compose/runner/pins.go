//go:build linux

package runner

import (
	"archive/tar"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/compose/statedir"
	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// This file decides which image each tag of a revision stands for. Only a deploy with a new token in the archive's file
// "pull" moves a pinned tag.

const (
	tokenFile = "pull"
	// firstTokenFile is not part of the data. It has the token of the guest's first Secret. That token is not new, even if the
	// restored data has never seen it.
	firstTokenFile = "first-pull"
	// usedTokensFile is part of the data. It lists the tokens of the last revisions that were active, so that an old Secret does not pull again.
	usedTokensFile = "runner/tokens.json"
	maxUsedTokens  = 1000
	// inheritedFile is not part of the data. It has a project.ImageRecord until the guest runs the deployed revision.
	inheritedFile = "inherited.json"
)

// Inherit gives a new guest the pins and the rejections that are newer than its restored data. A replacement in that
// data has ended long ago, so no command repeats it.
func (r *Runner) Inherit(record project.ImageRecord) error {
	if err := r.store().Conclude(r.store().Replaced()); err != nil {
		return err
	}
	if len(record.Pulls) > 0 {
		if err := r.Write(r.State(project.PullsFile), record.Pulls); err != nil {
			return err
		}
	}
	return r.WriteJSON(r.Local(inheritedFile), record)
}

func parsePins(content string) map[string]string {
	pins := map[string]string{}
	for line := range strings.SplitSeq(content, "\n") {
		if image, pin, found := strings.Cut(line, " "); found {
			pins[image] = pin
		}
	}
	return pins
}

// inheritedPins returns the pins of the deployed revision that apply to the services of a revision. It omits a pin
// in another repository, because a user may restore an older backup to be rid of an intruder.
func (f files) inheritedPins(v *revision) map[string]string {
	record, _ := statedir.ReadJSON[project.ImageRecord](f.Local(inheritedFile)) // Without it, the pins of the data apply.
	recorded, pins := parsePins(string(record.Pins)), map[string]string{}
	for _, s := range v.services {
		if pin := recorded[s.image]; strings.HasPrefix(pin, s.repository+"@") && !strings.Contains(s.image, "@") {
			pins[s.image] = pin
		}
	}
	return pins
}

// hasLostInheritedImage reports whether a registry has dropped an image of the deployed revision, which only a newer backup has saved.
func (r *Runner) hasLostInheritedImage(ctx context.Context, secret project.Secret) bool {
	record, _ := statedir.ReadJSON[project.ImageRecord](r.Local(inheritedFile)) // Most guests have none.
	if record.Revision != secret.ID().Revision {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	for image, pin := range parsePins(string(record.Pins)) {
		if project.IsBuilt(image) || r.isSaved(pin) {
			continue
		}
		if _, err := r.digestOf(ctx, pin, secret.Credentials); errors.Is(err, errVanished) {
			return true
		}
	}
	return false
}

// firstToken returns the token of the guest's first Secret, and stores it if the guest has not done so yet.
func (f files) firstToken() string {
	if statedir.Exists(f.Local(firstTokenFile)) {
		return statedir.Text(f.Local(firstTokenFile))
	}
	secret, err := f.readSecret()
	if err != nil {
		return ""
	}
	var token []byte
	_ = eachEntry(secret.Archive, func(h *tar.Header, content io.Reader) (err error) { // Staging reports a damaged archive.
		if h.Name == tokenFile {
			token, err = io.ReadAll(content)
		}
		return err
	})
	_ = f.Write(f.Local(firstTokenFile), token) // The next call tries again.
	return string(token)
}

func (f files) usedTokens() []string {
	tokens, _ := statedir.ReadJSON[[]string](f.State(usedTokensFile)) // The next update replaces a damaged file.
	return tokens
}

// retireToken records the token of the revision that is being replaced.
func (f files) retireToken() {
	token, tokens := statedir.Text(f.State(active, tokenFile)), f.usedTokens()
	if token == "" || slices.Contains(tokens, token) {
		return
	}
	tokens = append(tokens, token)
	_ = f.WriteJSON(f.State(usedTokensFile), tokens[max(len(tokens)-maxUsedTokens, 0):]) // A full disk must not prevent a rollback.
}

// inheritPins gives each image the pin that it had before, unless the user has asked for new ones.
func (r *Runner) inheritPins(v *revision, log io.Writer) error {
	token := statedir.Text(v.file(tokenFile))
	unknownToken := token != "" && token != statedir.Text(r.State(active, tokenFile)) && !slices.Contains(r.usedTokens(), token)
	pulls := unknownToken && token != r.firstToken()
	inherited := r.inheritedPins(v)
	pins, err := r.earlierPins()
	if err != nil {
		return err
	}
	if unknownToken && !pulls && len(v.pins)+len(inherited) == 0 && len(pins) > 0 {
		warn(log, []string{"the project starts with the images of its backup; to use newer ones, deploy with --pull when it runs"})
	}
	maps.Copy(pins, inherited)
	for _, s := range v.services {
		if pulls && v.selects(s.image) {
			continue
		}
		if pin := pins[s.image]; pin != "" && v.pins[s.image] == "" {
			v.pins[s.image] = pin
		}
	}
	return nil
}

// selects reports whether the revision's token applies to an image.
func (v *revision) selects(image string) bool {
	return project.TokenSelects(statedir.Text(v.file(tokenFile)), image)
}

// earlierPins returns the newest pin of each image in the data. A backup from the middle of a failed update has rejected
// pins in its active revision, which then do not count.
func (f files) earlierPins() (map[string]string, error) {
	pins, p := map[string]string{}, f.pulls()
	for _, link := range []string{stable, previous, good, active} {
		v, err := f.linked(link)
		if err != nil {
			return nil, err
		}
		for image, pin := range v.pins {
			if link != active || pins[image] == "" || !p.rejects(image, pin) {
				pins[image] = pin
			}
		}
	}
	return pins, nil
}
