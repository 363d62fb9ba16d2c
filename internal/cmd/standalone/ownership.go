package standalone

import (
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"strconv"
	"syscall"
)

// ownerOf returns the user ID and the group ID of a file.
func ownerOf(info fs.FileInfo) (uid, gid int) {
	stat := info.Sys().(*syscall.Stat_t)
	return int(stat.Uid), int(stat.Gid)
}

// checkOwner returns an error if root is about to write to another user's installation. That user's
// service could not read the new files. The credentials identify the user. If they are missing, the
// configuration file does.
func (c *cli) checkOwner(config *Config) error {
	path := config.path(credentialsDir)
	if !exists(path) {
		path = c.absConfig()
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	uid, _ := ownerOf(info)
	if !c.root || uid == 0 {
		return nil
	}
	name := strconv.Itoa(uid)
	if u, err := user.LookupId(name); err == nil {
		name = u.Username
	}
	return fmt.Errorf("%s belongs to the user %s, whose service cannot read files that root writes: run the command as that user, without sudo. "+
		"If the service runs as root, first run: sudo chown -R root %s", path, name, shellWord(path))
}

// readConfigForUpdate is like readConfig, for a command that writes the installation's files.
func (c *cli) readConfigForUpdate() (*Config, []byte, error) {
	config, data, err := c.readConfig()
	if err == nil {
		err = c.checkOwner(config)
	}
	return config, data, err
}
