# This profile allows everything, and every program inherits it. Without a profile, a guest's program would
# get the profile that the host has for the same path.
profile infra-container flags=(attach_disconnected,mediate_deleted) {
  capability,
  change_profile,
  dbus,
  file,
  mount,
  network,
  pivot_root,
  ptrace,
  signal,
  umount,
  unix,
}
