package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/proc"
)

// prometheus is one that scrapes the nodes of a fleet.
type prometheus struct {
	f    *fleet
	dir  string
	addr string
	err  error // of the process, once ended is closed

	ended chan struct{}
}

// startPrometheus starts one with the configuration that the docs describe, but it scrapes five times a second.
func (f *fleet) startPrometheus() *prometheus {
	f.t.Helper()
	p := &prometheus{f: f, dir: filepath.Join(f.dir, "prometheus"), addr: freeAddr(f.t), ended: make(chan struct{})}
	if err := os.CopyFS(p.dir, os.DirFS(monitoring)); err != nil {
		f.t.Fatal(err)
	}
	config := p.read("prometheus.yaml")
	p.write("prometheus.yaml", strings.Replace(config, "15s", "200ms", 1))
	for file, flag := range map[string]string{"token": "--http-token", "ca.pem": "--http-ca"} {
		out, err := exec.Command(program, "secret", flag, "--secret-file", filepath.Join(f.dir, "secret")).Output()
		if err != nil {
			f.t.Fatal(err)
		}
		p.write(file, string(out))
	}
	p.scrape(nil)
	p.start()
	return p
}

func (p *prometheus) start() {
	log, err := os.Create(filepath.Join(p.f.dir, "prometheus.log"))
	if err != nil {
		p.f.t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	c := exec.CommandContext(ctx, "prometheus", "--config.file=prometheus.yaml", "--storage.tsdb.path=data", "--web.listen-address="+p.addr)
	c.Dir, c.Stdout, c.Stderr = p.dir, log, log
	if err := c.Start(); err != nil {
		p.f.t.Fatal(err)
	}
	go func() {
		defer close(p.ended)
		p.err = c.Wait()
	}()
	p.f.t.Cleanup(func() {
		stop()
		<-p.ended
		log.Close()
	})
}

func (p *prometheus) read(file string) string {
	b, err := os.ReadFile(filepath.Join(p.dir, file))
	if err != nil {
		p.f.t.Fatal(err)
	}
	return string(b)
}

// write replaces a file as a whole, since Prometheus reads it as soon as it changes.
func (p *prometheus) write(file, text string) {
	path := filepath.Join(p.dir, file)
	if err := os.WriteFile(path+".new", []byte(text), 0o600); err != nil {
		p.f.t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		p.f.t.Fatal(err)
	}
}

// scrape makes it scrape these nodes from now on.
func (p *prometheus) scrape(nodes []*process) {
	targets := []string{}
	for _, n := range nodes {
		n.await("its ready line", func(o proc.Output) bool { return o.Ready != nil })
		u, err := url.Parse(n.Output().Ready.HTTP)
		if err != nil {
			p.f.t.Fatal(err)
		}
		targets = append(targets, u.Host)
	}
	b, err := json.Marshal([]map[string]any{{"targets": targets}}) // which is YAML, too
	if err != nil {
		p.f.t.Fatal(err)
	}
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
	for deadline := time.Now().Add(timeout); time.Now().Before(deadline); {
		all, err := p.ask(query)
		if err != nil {
			p.f.t.Fatalf("%s: %v", query, err)
		}
		if len(all) > 0 {
			return all
		}
		select {
		case <-p.ended:
			p.f.t.Fatalf("prometheus has ended: %v", p.err)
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

// freeAddr returns an address of this machine on which nothing listens.
func freeAddr(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}
