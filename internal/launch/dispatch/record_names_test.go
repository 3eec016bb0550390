package dispatch

import "testing"

func TestARecordHasNoNameThatAProgramTakesForAFlag(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		host, pods string
		isValid    bool
	}{{"a", "x", true}, {"-oProxyCommand=x", "x", false}, {"a", "--v=1", false}} {
		r := &record{ID: "1", Pods: &Pods{Name: c.pods}, Machines: []*Machine{{Name: c.host, Node: "a"}}}
		if err := r.check(); (err == nil) != c.isValid {
			t.Errorf("the host %q and the pods %q: %v", c.host, c.pods, err)
		}
	}
}
