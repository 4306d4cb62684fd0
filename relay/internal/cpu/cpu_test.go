package cpu

import (
	"math"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"
)

func TestQuota(t *testing.T) {
	for name, c := range map[string]struct {
		files map[string]string
		want  float64
	}{
		"no control groups": {nil, math.Inf(1)},
		"no limit":          {map[string]string{"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/cpu.max": "max 100000\n"}, math.Inf(1)},
		"half a core":       {map[string]string{"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/cpu.max": "50000 100000\n"}, 0.5},
		"the parent has less": {map[string]string{
			"proc/self/cgroup":          "0::/a/b\n",
			"sys/fs/cgroup/a/b/cpu.max": "400000 100000\n",
			"sys/fs/cgroup/a/cpu.max":   "150000 100000\n",
		}, 1.5},
		"version 1": {map[string]string{
			"proc/self/cgroup":                    "5:cpuset:/\n4:cpu,cpuacct:/docker/4f1c\n",
			"sys/fs/cgroup/cpu/cpu.cfs_quota_us":  "25000\n",
			"sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000\n",
		}, 0.25},
		"version 1 without a limit": {map[string]string{
			"proc/self/cgroup":                    "4:cpu:/\n",
			"sys/fs/cgroup/cpu/cpu.cfs_quota_us":  "-1\n",
			"sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000\n",
		}, math.Inf(1)},
	} {
		root := fstest.MapFS{}
		for path, text := range c.files {
			root[path] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := quota(root); got != c.want {
			t.Errorf("%s: %v cores, want %v", name, got, c.want)
		}
	}
}

func TestQuotaFollowsAResize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := &fstest.MapFile{Data: []byte("50000 100000\n")}
		cache := quotaCache{root: fstest.MapFS{"proc/self/cgroup": {Data: []byte("0::/\n")}, "sys/fs/cgroup/cpu.max": limit}}
		before := cache.current()
		limit.Data = []byte("400000 100000\n")
		cached := cache.current()
		time.Sleep(quotaLasts)
		if after := cache.current(); before != 0.5 || cached != 0.5 || after != 4 {
			t.Errorf("%v, %v and %v cores, want 0.5 twice and then 4", before, cached, after)
		}
	})
}

func FuzzParseQuota(f *testing.F) {
	f.Add("50000 100000\n")
	f.Add("max 0")
	f.Fuzz(func(t *testing.T, text string) {
		if cores := parseQuota(text); !(cores > 0) {
			t.Errorf("%q gives %v cores", text, cores)
		}
	})
}
