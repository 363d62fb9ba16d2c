//go:build linux

// Package runner reconciles a Compose project in its guest with the project's Secret.
//
// Each new Secret, each deploy and each start of Docker begins an attempt, which has three phases:
//
//  1. Staging unpacks the revision, validates it, and fetches its images. Nothing that runs changes.
//  2. Switching replaces the uploads, removes what Compose would leave alone, and lets Compose create the containers.
//  3. Starting starts the containers in the order of their dependencies, and waits until they work.
//
// The runner starts the containers itself, because `docker compose up` would repeat every migration, and would start the
// services that the user has stopped. The installation supplies the runner, so an upgrade needs neither a new guest nor the host.
//
// Only a deploy builds, because only the plugin has the sources. It does so before it stages, and the images become data.
// A deploy also sends large mounts and imports. They wait in a spool outside the data, and the switch puts them in place.
//
// The decisions are functions without I/O: [planSwitch], [describe], and those of package verdict. Package transfer has the spool.
// Every phase can be repeated, so a runner that has crashed continues with the phase in its status.
//
// The state below project.Root is part of the backups. The script that ran projects before this package also
// understands it, because a new guest runs that script if the Secret still has it:
//
//	.state/REVISION/       the contents of an archive, with its pins, lock.yaml, backup, migrations.json and update.json
//	.state/active          a link to the revision that was started last
//	.state/good, previous  links to the last two revisions that have worked
//	.state/stable          a link to the last revision that has worked for some time
//	.state/mounts/KEY      the record of an upload
//	.state/mounts/KEY.next the digest of the upload that replaces a mount after this backup
//	.state/mounts/KEY.missed an edited file that the mount has not received
//	.state/runner/         saved images, the results of builds, transfers and replacements, rejected images, used pull tokens, and the last answers of the registries
package runner
