package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/ports"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// prometheus is one that scrapes the nodes of a fleet.
type prometheus struct {
	*rig.Process
	f    *fleet
	dir  string
	addr string
}

// startPrometheus starts one with the configuration that the docs describe, but it scrapes five times a second.
func (f *fleet) startPrometheus() *prometheus {
	f.t.Helper()
	p := &prometheus{f: f, dir: filepath.Join(f.dir, "prometheus"), addr: ports.Reserve(f.t)}
	check(f.t, os.CopyFS(p.dir, os.DirFS(monitoring)))
	config := strings.Replace(readFile(f.t, monitoring+"prometheus.yaml"), "15s", "200ms", 1)
	// Prometheus misses a change of its targets between its first reading and the start of its watch.
	p.write("prometheus.yaml", strings.Replace(config, "- files:", "- refresh_interval: 1s\n        files:", 1))
	for file, flag := range map[string]string{"token": "--http-token", "ca.pem": "--http-ca"} {
		p.write(file, dlnode(f.t, "secret", flag, "--secret-file", filepath.Join(f.dir, "secret")))
	}
	p.scrape(nil)
	var err error
	p.Process, err = rig.Command{
		Name: "prometheus", Dir: p.dir, Log: p.dir + ".log", Stdout: io.Discard,
		Argv: []string{"prometheus", "--config.file=prometheus.yaml", "--storage.tsdb.path=data", "--web.listen-address=" + p.addr},
	}.Start()
	check(f.t, err)
	cleanUp(f.t, p.Close)
	return p
}

// write replaces a file as a whole, since Prometheus reads it as soon as it changes.
func (p *prometheus) write(file, text string) {
	check(p.f.t, os.Rename(writeFile(p.f.t, p.dir, file+".new", text), filepath.Join(p.dir, file)))
}

// scrape makes it scrape these nodes from now on.
func (p *prometheus) scrape(nodes []*process) {
	targets := []string{}
	for _, n := range nodes {
		u, err := url.Parse(n.ready().HTTP)
		check(p.f.t, err)
		targets = append(targets, u.Host)
	}
	b, err := json.Marshal([]map[string]any{{"targets": targets}}) // which is YAML, too
	check(p.f.t, err)
	p.write("nodes.yaml", string(b))
}

// series is an element of an answer.
type series struct {
	labels map[string]string
	value  float64
}

// await asks a query until the answer isn't empty.
func (p *prometheus) await(query string) []series {
	p.f.t.Helper()
	for deadline := time.Now().Add(*timeout); time.Now().Before(deadline); {
		all, err := p.ask(query)
		if err != nil {
			p.f.t.Fatalf("%s: %v", query, err)
		}
		if len(all) > 0 {
			return all
		}
		select {
		case <-p.Done():
			p.f.t.Fatalf("prometheus has ended: %v", p.Err())
		case <-time.After(100 * time.Millisecond):
		}
	}
	p.f.t.Fatalf("no answer to %s", query)
	return nil
}

// ask returns nothing as long as Prometheus starts.
func (p *prometheus) ask(query string) (all []series, err error) {
	r, err := http.PostForm("http://"+p.addr+"/api/v1/query", url.Values{"query": {query}})
	if err != nil || r.StatusCode == http.StatusServiceUnavailable {
		return nil, nil
	}
	defer r.Body.Close()
	var answer struct {
		Error string
		Data  struct {
			Result []struct {
				Metric map[string]string
				Value  [2]any // time, and the number as text
			}
		}
	}
	if err := json.NewDecoder(r.Body).Decode(&answer); err != nil {
		return nil, err
	}
	if answer.Error != "" {
		return nil, fmt.Errorf("%s", answer.Error)
	}
	for _, s := range answer.Data.Result {
		v, err := strconv.ParseFloat(fmt.Sprint(s.Value[1]), 64)
		if err != nil {
			return nil, err
		}
		all = append(all, series{s.Metric, v})
	}
	return all, nil
}
