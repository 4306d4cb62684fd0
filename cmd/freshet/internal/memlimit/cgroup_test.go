package memlimit

import (
	"math"
	"testing"
	"testing/fstest"
)

func TestMemoryLimit(t *testing.T) {
	const groups = "proc/self/cgroup"
	for _, c := range []struct {
		name  string
		files map[string]string
		want  int64
	}{
		{"no Linux", nil, math.MaxInt64},
		{"a machine", map[string]string{groups: "0::/\n"}, math.MaxInt64},
		{"a container", map[string]string{groups: "0::/\n", "sys/fs/cgroup/memory.max": "536870912\n"}, 512 << 20},
		{"a container that sees its path outside", map[string]string{groups: "0::/../4f1c\n", "sys/fs/cgroup/memory.max": "536870912\n"}, 512 << 20},
		{"a service", map[string]string{
			groups: "0::/system.slice/freshet.service\n",
			"sys/fs/cgroup/system.slice/freshet.service/memory.max": "max\n",
			"sys/fs/cgroup/system.slice/memory.max":                 "1073741824\n",
		}, 1 << 30},
		{"a container, version 1", map[string]string{
			groups: "9:cpu,cpuacct:/docker/4f1c\n8:memory:/docker/4f1c\n0::/docker/4f1c\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "536870912\n",
		}, 512 << 20},
		{"a service with MemoryHigh=", map[string]string{
			groups: "0::/freshet.service\n",
			"sys/fs/cgroup/freshet.service/memory.max":  "1073741824\n",
			"sys/fs/cgroup/freshet.service/memory.high": "536870912\n",
		}, 512 << 20},
		{"a service with MemoryMax= alone", map[string]string{
			groups: "0::/freshet.service\n",
			"sys/fs/cgroup/freshet.service/memory.max":  "1073741824\n",
			"sys/fs/cgroup/freshet.service/memory.high": "max\n",
		}, 1 << 30},
		{"a container in a task of ECS", map[string]string{
			groups: "8:memory:/ecs/77a1/4f1c\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
			"sys/fs/cgroup/memory/memory.stat":           "cache 4096\nhierarchical_memory_limit 536870912\nhierarchical_memsw_limit 1073741824\n",
		}, 512 << 20},
		{"a machine, version 1", map[string]string{
			groups: "8:memory:/\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
		}, math.MaxInt64},
	} {
		files := fstest.MapFS{}
		for name, text := range c.files {
			files[name] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := ofGroups(files); got != c.want {
			t.Errorf("%s: the limit is %d bytes, want %d", c.name, got, c.want)
		}
	}
}
