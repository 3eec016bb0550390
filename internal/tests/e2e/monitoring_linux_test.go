package e2e

import (
	"encoding/json"
	"math"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// monitoring has the configuration of Prometheus, the alerts and the dashboard.
const monitoring = "../../../deploy/monitoring/"

// Prometheus, configured as the docs say, answers each query of the dashboard about a run that has lost a node. The run continues until
// the test is over.
func TestPrometheusAnswersTheDashboard(t *testing.T) {
	needsPrometheus(t)
	f := newFleet(t, endless())
	nodes := f.launch(3, f.withSecret("--http", "0.0.0.0:0"))
	p := f.startPrometheus()
	p.scrape(f.running())
	run := p.await(`count by (run) (dlnode_run_completed_steps > 0) == 3`)[0].labels["run"]
	nodes[2].kill()
	nodes[2].restart().event("view")
	p.scrape(f.running())

	vars := strings.NewReplacer("$run", run, "$node", ".*", "$__rate_interval", "1h", "[1m]", "[1h]") // this machine may be slow
	for title, query := range queries(t) {
		for _, s := range p.await(vars.Replace(query)) {
			if math.IsNaN(s.value) {
				t.Errorf("%s: %v has no value", title, s.labels)
			}
		}
	}
}

func TestPrometheusAcceptsAlertsAndMetrics(t *testing.T) {
	needsPrometheus(t)
	output(t, exec.Command("promtool", "test", "rules", monitoring+"alerts_test.yaml"))
	lint := exec.Command("promtool", "check", "metrics")
	lint.Stdin = strings.NewReader(readFile(t, "../../observe/metrics/testdata/training.txt"))
	if out, err := lint.CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("%v\n%s", err, out)
	}
}

func needsPrometheus(t *testing.T) {
	inParallel(t)
	for _, name := range []string{"prometheus", "promtool"} {
		if _, err := exec.LookPath(name); err != nil {
			t.Skip(err)
		}
	}
}

// queries returns those of the dashboard, by what they are for.
func queries(t *testing.T) map[string]string {
	t.Helper()
	var d struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr, RefID string }
		}
		Annotations struct{ List []struct{ Name, Expr string } }
		Templating  struct {
			List []struct{ Name, Type, Query string }
		}
	}
	check(t, json.Unmarshal([]byte(readFile(t, monitoring+"dashboard.json")), &d))
	all := map[string]string{}
	for i, p := range d.Panels {
		for _, q := range p.Targets {
			all[strconv.Itoa(i)+" "+p.Title+" "+q.RefID] = q.Expr
		}
	}
	for _, a := range d.Annotations.List {
		all[a.Name] = a.Expr
	}
	for _, v := range d.Templating.List {
		if v.Type == "query" {
			all["$"+v.Name] = regexp.MustCompile(`^label_values\((.*), (\w+)\)$`).ReplaceAllString(v.Query, "group by ($2) ($1)")
		}
	}
	if len(all) < 30 {
		t.Fatalf("the dashboard has only %d queries", len(all))
	}
	return all
}
