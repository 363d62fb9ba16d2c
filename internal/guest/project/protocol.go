package project

import (
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/model/projectreport"
)

// Version is that of the protocol. It increases whenever a plugin requires more of the runner.
const Version = 8

// SessionCommand is the shell command that starts a session. Each line of its input is a Request, and each line
// of its output is an Answer. The first Answer has only the runner's version, which is 0 if there is no runner.
const SessionCommand = "test -x " + Runner + " && exec " + Runner + ` compose session; echo '{"version": 0}'`

// Operation is what a Request asks for.
type Operation string

// An update is Stage, Expect, a write of the Secret, and Await.
const (
	// Check succeeds if the guest has the Secret that SecretID names, and that revision works. It always returns a Report.
	// With the Kind Deploy, a success also ends the warning about a rollback.
	Check Operation = "Check"
	// Preview returns the Plan for Secret as far as it is known without a pull. It takes the targets in Arriving for sent, and changes nothing.
	Preview Operation = "Preview"
	// Stage validates Secret, pulls its images, and returns the Plan. It changes nothing that runs.
	Stage Operation = "Stage"
	// Expect records Kind, Backup, Watch, Routes and Replacements, and asks for a new attempt as soon as the guest has the Secret that SecretID names.
	Expect Operation = "Expect"
	// Await returns the outcome of that attempt. Without Expect, any attempt for SecretID counts.
	Await Operation = "Await"
	// Watch is like Await, but then watches the revision as Expect has recorded. It fails only when no migration runs, and
	// then returns the Archive and the Backup from before the update, if there are any.
	Watch Operation = "Watch"
	// Previous returns the Archive for a rollback, and the Backup from before the update that it undoes.
	Previous Operation = "Previous"
	// WatchRestore watches the start of a project whose restored data comes from other images. Otherwise it succeeds at once.
	WatchRestore Operation = "WatchRestore"
)

// Before Stage, a project that builds sends Unbuilt, a transfer for each context that it needs, and BuildImages.
const (
	// Unbuilt returns the Images that the guest lacks. Further sessions then wait until this one has built them.
	Unbuilt Operation = "Unbuilt"
	// BuildImages runs Builds in order with the credentials in Secret, and saves their images in the data.
	BuildImages Operation = "BuildImages"
)

// Kind says why a revision is deployed.
type Kind string

// These are the kinds.
const (
	// Deploy starts all services, and runs all migrations.
	Deploy Kind = "Deploy"
	// Pull changes only images. It starts no stopped service, and runs only the migrations that get a new container.
	Pull Kind = "Pull"
	// Rollback is a Deploy of an earlier revision that the user has asked for.
	Rollback Kind = "Rollback"
	// Revert is an automatic rollback. It starts no stopped service, and runs no migration.
	Revert Kind = "Revert"
)

// Route is a name that leads to a port of the guest.
type Route struct {
	Host string `json:"host"`
	Port int    `json:"port"`
	// TCP is true for a TCP route, whose protocol is unknown.
	TCP bool `json:"tcp,omitempty"`
}

// These durations apply unless the user types one, which replaces both.
const (
	// DefaultWatch is how long an update must work.
	DefaultWatch = 2 * time.Minute
	// DefaultStartTimeout is how long a container that keeps running may take to pass its health check and its routes.
	DefaultStartTimeout = 15 * time.Minute
)

// MaxDataSize limits the Size of a request.
const MaxDataSize = 1 << 20

// Request is a message to the runner.
type Request struct {
	ID        string    `json:"id"`
	Operation Operation `json:"operation"`
	Secret    Secret    `json:"secret,omitzero"`
	SecretID  SecretID  `json:"secretID,omitzero"`
	Backup    string    `json:"backup,omitempty"`

	Kind Kind `json:"kind,omitempty"`
	// Retry makes a Pull also use the images that were rolled back.
	Retry bool `json:"retry,omitempty"`
	// Unattended makes Stage refuse a plan that leaves data behind, and wait for the Routes of a project that has just started.
	Unattended bool `json:"unattended,omitempty"`
	// Watch is how long the revision must work after its migrations, or 0.
	Watch  time.Duration `json:"watch,omitempty"`
	Routes []Route       `json:"routes,omitempty"`
	// StartTimeout replaces DefaultStartTimeout in a watched update, unless it is 0.
	StartTimeout time.Duration `json:"startTimeout,omitempty"`

	// HostFree is the number of bytes that the guest's host has free at least, or nil. A pull, a build or a transfer ends before it has used them.
	HostFree *int64 `json:"hostFree,omitempty"`

	Images []string `json:"images,omitempty"`
	Size   int      `json:"size,omitempty"`
	Builds []Build  `json:"builds,omitempty"`
	// Contexts has the keys of all contexts of the project. The guest deletes the others.
	Contexts []string `json:"contexts,omitempty"`
	// Pull refreshes the base images. Room is the number of bytes that all saved images may have.
	Pull bool  `json:"pull,omitempty"`
	Room int64 `json:"room,omitempty"`

	Target  Target `json:"target,omitzero"`
	Restart bool   `json:"restart,omitempty"`
	// Delete is true if the guest may delete the files that the list lacks.
	Delete bool `json:"delete,omitempty"`
	// Replace is true if the user has named the Target, so that its data may be discarded.
	Replace      bool          `json:"replace,omitempty"`
	Replacements []Replacement `json:"replacements,omitempty"`
	Replaced     Replaced      `json:"replaced,omitzero"`
	// Arriving has the keys of targets.
	Arriving []string `json:"arriving,omitempty"`
}

// Answer is a message from the runner. A request gets any number of answers with a Log, and then one with a Result.
type Answer struct {
	Version *int `json:"version,omitempty"`
	// Request is the ID of the request.
	Request string  `json:"request,omitempty"`
	Log     string  `json:"log,omitempty"`
	Result  *Result `json:"result,omitempty"`
}

// Outcome says how a request or an attempt has ended.
type Outcome string

// These are the outcomes.
const (
	Succeeded Outcome = "Succeeded"
	// Refused means that nothing that runs was changed.
	Refused Outcome = "Refused"
	// Failed means that the revision was started, and does not work.
	Failed Outcome = "Failed"
	// NotDelivered means that the guest has not received the Secret.
	NotDelivered Outcome = "NotDelivered"
	// Interrupted means that another Secret, a move or a shutdown has ended the attempt.
	Interrupted Outcome = "Interrupted"
)

// Result ends a request.
type Result struct {
	Outcome Outcome `json:"outcome"`
	// Message explains any outcome other than Succeeded. Like a Log, it can contain the project's variables.
	Message    string                `json:"message,omitempty"`
	Warnings   []string              `json:"warnings,omitempty"`
	Plan       *Plan                 `json:"plan,omitempty"`
	Archive    []byte                `json:"archive,omitempty"`
	Backup     string                `json:"backup,omitempty"`
	Images     []string              `json:"images,omitempty"`
	Report     *projectreport.Report `json:"report,omitempty"`
	Holding    Holding               `json:"holding,omitzero"`
	Difference Difference            `json:"difference,omitzero"`
	Replaced   Replaced              `json:"replaced,omitzero"`
	// Kept has the mounts, below Root, that lack the files of the active revision, because they are data. Missed has those of them
	// for which a deploy has brought an edit.
	Kept   []string `json:"kept,omitempty"`
	Missed []string `json:"missed,omitempty"`
	// Substitution says why an earlier revision runs instead of the deployed one, if it does.
	Substitution string `json:"substitution,omitempty"`
	// Digest identifies the files that Seal has accepted.
	Digest string `json:"digest,omitempty"`
	// Disturbed is true if Watch was Interrupted because the user has stopped a service.
	Disturbed bool `json:"disturbed,omitempty"`
	// TimedOut is true if Watch has Failed while a service that kept running had not worked within the start timeout.
	TimedOut bool `json:"timedOut,omitempty"`
	// CanRollBack is true if Expect has found another revision that has worked, or Unbuilt has found any.
	CanRollBack bool `json:"canRollBack,omitempty"`
}

// Plan describes what an update changes. It contains no value of a variable.
type Plan struct {
	Changes []Change `json:"changes,omitempty"`
	// Details describes what the changes imply, such as deleted files and new base images.
	Details []string `json:"details,omitempty"`
	// Deletions lists the small mounts that lose files.
	Deletions []Deletion `json:"deletions,omitempty"`
	// Unapplied lists the small mounts that stay as they are in the guest, although the user's copy has changed.
	Unapplied []Unapplied `json:"unapplied,omitempty"`
	// Stranded lists the services that would start without their data. A rollback has neither these nor Unapplied.
	Stranded []Stranded `json:"stranded,omitempty"`
	// Skipped names the services that keep their images, because the newer ones were rolled back.
	Skipped []string `json:"skipped,omitempty"`
	// LeftBehind describes the data that no service uses after the update, and how to keep using it.
	LeftBehind []string `json:"leftBehind,omitempty"`
	Warnings   []string `json:"warnings,omitempty"`
}

// Unapplied compares the user's copy of a mount with the copy in the active revision. It omits the changes that the guest already has.
type Unapplied struct {
	// Deletion has the files that the user's copy has lost.
	Deletion
	// Edited is a file that the user has added or changed, or "".
	Edited string `json:"edited,omitempty"`
}

// Stranded is a service whose data stays in a place that it no longer mounts.
type Stranded struct {
	// Service is the name in the new revision.
	Service string `json:"service"`
	// Message names the place, and says how to keep using it.
	Message string `json:"message"`
}

// Action is what happens to the containers of a service.
type Action string

// These are the actions.
const (
	Add      Action = "add"
	Recreate Action = "recreate"
	Remove   Action = "remove"
	Scale    Action = "scale"
	// Run means that a migration runs again in its container.
	Run Action = "run"
)

// Change describes the update of one service.
type Change struct {
	Service string `json:"service"`
	Action  Action `json:"action"`
	// OldImage and NewImage are set if the image changes. They include a short digest if the tag stays the same.
	OldImage string `json:"oldImage,omitempty"`
	NewImage string `json:"newImage,omitempty"`
	// Variables names the variables that change.
	Variables []string `json:"variables,omitempty"`
	// Attributes names the other attributes that change, such as ports.
	Attributes []string `json:"attributes,omitempty"`
	// Files lists the uploads that change, below Root.
	Files []string `json:"files,omitempty"`
	// Crashed is true if a crash of the container is the only reason for the change.
	Crashed bool `json:"crashed,omitempty"`
	// Dependency names a recreated service that is the only reason for the change.
	Dependency string `json:"dependency,omitempty"`
}

// ChangesImage reports whether a service gets another image.
func (p *Plan) ChangesImage() bool {
	return slices.ContainsFunc(p.Changes, func(c Change) bool { return c.NewImage != "" })
}
