package memlimit

import (
	"io/fs"
	"path"
	"strconv"
	"strings"
)

// OfContainer returns the bytes that Go may use in the process's container or service, or None. A tenth
// of its limit is reserved for memory that Go does not count, such as the buffers of sockets.
func OfContainer(root fs.FS) int64 {
	limit := ofGroups(root)
	if limit == None {
		return None
	}
	return limit - limit/10
}

// ofGroups returns the lowest memory limit of the process's control groups in bytes, or None if there is
// none.
func ofGroups(root fs.FS) int64 {
	limit := int64(None)
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // without this file there are no control groups
	for line := range strings.Lines(string(groups)) {
		// See cgroups(7): "0::/system.slice/freshet.service", or with version 1 "9:memory:/docker/4f1c".
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(line, ":")
		mount, limitOf := "sys/fs/cgroup", ofGroup
		switch controllers {
		case "":
		case "memory":
			mount, limitOf = "sys/fs/cgroup/memory", ofVersion1Group
		default:
			continue
		}
		// In a container, this path can be the one outside the container, while the group itself is the root.
		for at := path.Join("/", group); ; at = path.Dir(at) {
			limit = min(limit, limitOf(root, path.Join(mount, at)))
			if at == "/" {
				break
			}
		}
	}
	if limit > 1<<60 { // in version 1, this means no limit
		return None
	}
	return limit
}

// ofGroup returns the lower of a group's limits. Above memory.high, which is systemd's MemoryHigh=, the
// kernel throttles the process.
func ofGroup(root fs.FS, dir string) int64 {
	return min(readLimit(root, dir, "memory.max", ""), readLimit(root, dir, "memory.high", ""))
}

// ofVersion1Group is ofGroup for version 1. Only memory.stat shows the limit of a parent that is outside
// the container, such as a task of Amazon ECS.
func ofVersion1Group(root fs.FS, dir string) int64 {
	own := readLimit(root, dir, "memory.limit_in_bytes", "")
	return min(own, readLimit(root, dir, "memory.stat", "hierarchical_memory_limit "))
}

// readLimit returns the number after prefix in a line of a file. Without one, as for "max", it returns None.
func readLimit(root fs.FS, dir, file, prefix string) int64 {
	text, _ := fs.ReadFile(root, path.Join(dir, file)) // a missing file sets no limit
	for line := range strings.Lines(string(text)) {
		number, hasPrefix := strings.CutPrefix(line, prefix)
		bytes, err := strconv.ParseInt(strings.TrimSpace(number), 10, 64)
		if hasPrefix && err == nil {
			return bytes
		}
	}
	return None
}
