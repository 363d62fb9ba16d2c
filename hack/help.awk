# Prints the targets of a Makefile. "##@ TITLE" begins a section, and "## TEXT" after a target describes it.
# The variable "daily" lists the targets that come first.
BEGIN {
  FS = ":.*## "
  count = split(daily, first, " ")
}

/^##@/ { rest = rest "\n" substr($0, 5) "\n" }

/^[a-z0-9\/-]+:.*## / {
  line[$1] = sprintf("  %-21s %s\n", $1, $2)
  if (index(" " daily " ", " " $1 " ") == 0) {
    rest = rest line[$1]
  }
}

END {
  print "Daily work"
  for (i = 1; i <= count; i++) {
    printf "%s", line[first[i]]
  }
  printf "%s", rest
}
