package measure

import (
	"os"
	"strconv"
	"strings"
)

// ProcField returns the value of the first line "name: value" in a file below /proc, if any.
func ProcField(file, name string) string {
	text, _ := os.ReadFile("/proc/" + file)
	for line := range strings.Lines(string(text)) {
		if key, value, _ := strings.Cut(line, ":"); strings.TrimSpace(key) == name {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// ChildrenOf returns the ids of a process's children. Without /proc it finds none.
func ChildrenOf(parent int) (pids []int) {
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err == nil && ProcField(entry.Name()+"/status", "PPid") == strconv.Itoa(parent) {
			pids = append(pids, pid)
		}
	}
	return pids
}
