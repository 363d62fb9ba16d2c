package compose

import (
	_ "embed" // for guest.sh

	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// guestScript hands a command over to the runner.
//
//go:embed guest.sh
var guestScript []byte

const (
	root          = project.Root
	dockerVolumes = project.Volumes
)

// These scripts are part of the Infra. Changing one of them would replace the guest.
const (
	// Prepare installs Docker and the service that runs the project.
	Prepare = `#!/bin/bash
set -euo pipefail
cd "${INFRA_SECRETS:?the controller has not sent the Secret: upgrade it}"
tar -xzOf project.tar.gz guest.sh | install /dev/stdin ` + project.Program + `
exec ` + project.Program + ` install
`
	// UserData has nothing to do, because a project that fails must not fail its guest.
	UserData = "#!/bin/sh\n# The service infra-compose runs the project.\n"
)
