package project

import (
	"errors"
	"io/fs"
)

const (
	// State contains a directory for each revision, and the link "active".
	State = Root + "/.state"
	// PinsFile is in the directory of a revision. Each line has an image and its reference with a digest.
	PinsFile = "pins"
	// PullsFile is below State, and has the rejected images.
	PullsFile = "runner/pulls.json"
	// MaxImageRecordFile limits the bytes of each of those files in an ImageRecord.
	MaxImageRecordFile = 256 << 10
)

// ImageRecord has the choices of images that a restore must not undo. The controller takes it from the newest backup,
// and gives it to a guest that receives an older one. The guest must not trust it more than that newest backup.
type ImageRecord struct {
	// Revision is the deployed revision. Pins is its PinsFile, or is empty if the backup does not know that revision.
	Revision string `json:"revision"`
	Pins     []byte `json:"pins,omitempty"`
	// Pulls is the PullsFile, or is empty.
	Pulls []byte `json:"pulls,omitempty"`
}

// ReadImageRecord reads the record from the files of a backup. The error matches fs.ErrNotExist if the backup has no project.
func ReadImageRecord(read func(path string) ([]byte, error), revision string) (ImageRecord, error) {
	pins, err := read(State + "/" + revision + "/" + PinsFile)
	if errors.Is(err, fs.ErrNotExist) {
		_, err = read(State + "/active/" + PinsFile)
	}
	if err != nil {
		return ImageRecord{}, err
	}
	pulls, err := read(State + "/" + PullsFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return ImageRecord{}, err
	}
	return ImageRecord{Revision: revision, Pins: pins, Pulls: pulls}, nil
}
