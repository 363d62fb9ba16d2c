package userdata

import "path"

// MountPoints returns the directories that the cloud-config key mounts names. It skips what it cannot read.
func (in *Inspector) MountPoints(data []byte) (dirs []string) {
	p := &parser{cloudInit: true, scripts: map[string]bool{}}
	if in.run(p, func() error { return p.part(data, "", "user-data") }) != nil || p.config == nil || p.config.get("mounts") == nil {
		return nil
	}
	mounts, _ := items(p.config.get("mounts"), "mounts", false)
	for _, mount := range mounts {
		if columns, _ := items(mount, "mounts", false); len(columns) > 1 {
			dirs = append(dirs, path.Clean(resolve(columns[1]).Value))
		}
	}
	return dirs
}
