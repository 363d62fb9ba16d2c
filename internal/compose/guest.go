package compose

import _ "embed" // for guest.sh

//go:embed guest.sh
var guestScript []byte

const (
	// Program is the path of guest.sh in a guest. That file describes its commands.
	Program = "/usr/local/sbin/infra-compose"
	// root contains the project's files and the state of guest.sh.
	root          = "/srv/compose"
	dockerVolumes = "/var/lib/docker/volumes"
)

// These are the exit codes of the command "wait".
const (
	// ExitUnchanged means that the revision was refused before anything that runs was changed.
	ExitUnchanged = 10
	// ExitFailed means that the revision was started, and does not work.
	ExitFailed = 11
	// ExitNotDelivered means that the guest has not received the revision.
	ExitNotDelivered = 12
)

// These scripts are part of the Infra. Changing one of them would replace the guest.
const (
	// Prepare installs Docker and guest.sh.
	Prepare = `#!/bin/bash
set -euo pipefail
cd "${INFRA_SECRETS:?the controller has not sent the Secret: upgrade it}"
tar -xzOf project.tar.gz guest.sh | install /dev/stdin ` + Program + `
exec ` + Program + ` install
`
	// UserData has nothing to do, because a project that fails must not fail its guest.
	UserData = "#!/bin/sh\n# The service infra-compose runs the project.\n"
)
