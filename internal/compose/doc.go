// Package compose turns a Docker Compose project into the Secret and the scripts of a guest that runs it.
//
// [Load] resolves the project as `docker compose config` does, and rewrites its paths for the guest.
// [Project.Bundle] packs the result, the mounted files and guest.sh into a reproducible archive, whose
// hash is the revision. In the guest, the runner applies each revision that arrives in the Secret.
//
// A project is resolved before it is uploaded, because its meaning depends on the user's shell, home directory and
// version of Compose. The guest would read the original files differently.
package compose
