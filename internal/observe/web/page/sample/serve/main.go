// Serve shows the live page with synthetic runs:
//
//	go run ./internal/observe/web/page/sample/serve -sources internal/observe/web/page
//
// It prints an address. Below it are the pages run, live, early, finished, several, many, search, homes, reviews, chats, markup and empty.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/dlnode/dlnode/internal/observe/web/page"
	"github.com/dlnode/dlnode/internal/observe/web/page/sample"
	"github.com/dlnode/dlnode/observe"
)

func main() {
	if err := serve(); err != nil {
		panic(err)
	}
}

func serve() error {
	addr := flag.String("addr", "127.0.0.1:0", "address to listen on")
	sources := flag.String("sources", "", "directory of the page's sources, read at each request; by default those in the program")
	flag.Parse()
	l, err := net.Listen("tcp", *addr)
	if err != nil {
		return err
	}
	fmt.Printf("http://%s/\n", l.Addr())
	return http.Serve(l, routes(*sources))
}

func routes(sources string) http.Handler {
	m := http.NewServeMux()
	m.HandleFunc("/{show}/{$}", func(w http.ResponseWriter, _ *http.Request) {
		document, err := page.Document(), error(nil)
		if sources != "" {
			document, err = page.Join(os.DirFS(sources))
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		_, _ = w.Write(document) // an error means that the reader has gone
	})
	m.HandleFunc("/{show}/api/stream", stream)
	return m
}

// stream sends what a page shows, and then a change several times a second.
func stream(w http.ResponseWriter, r *http.Request) {
	updates, known := shows[r.PathValue("show")]
	if !known {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Transfer-Encoding", "identity")
	next := updates()
	out := json.NewEncoder(w)
	for {
		if err := out.Encode(next()); err != nil {
			return
		}
		if err := http.NewResponseController(w).Flush(); err != nil {
			return
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-r.Context().Done():
			return
		}
	}
}

// shows has for each page a function that begins a stream, and returns one for its lines.
var shows = map[string]func() func() observe.Update{
	"run":      func() func() observe.Update { return once(sample.Digits()) },
	"early":    func() func() observe.Update { return once(sample.Until(sample.Digits(), 150)) },
	"finished": func() func() observe.Update { return once(sample.Several()[0]) },
	"several":  func() func() observe.Update { return once(sample.Several()...) },
	"live":     func() func() observe.Update { return growing(sample.Digits()) },
	"many":     func() func() observe.Update { return growing(sample.Many(100, 10000)...) },
	"homes":    func() func() observe.Update { return once(sample.Homes()) },
	"reviews":  func() func() observe.Update { return once(sample.Reviews()) },
	"chats":    func() func() observe.Update { return once(sample.Chats()) },
	"markup":   func() func() observe.Update { return once(sample.Markup()) },
	"empty":    func() func() observe.Update { return once() },
	"search": func() func() observe.Update {
		return func() observe.Update { return observe.Update{Search: sample.Search()} }
	},
}

// once sends runs that don't change.
func once(runs ...observe.Run) func() observe.Update {
	all := observe.Update{Runs: runs}
	return func() (next observe.Update) {
		next, all = all, observe.Update{}
		return next
	}
}

// growing sends half of each run, and then a hundredth with each line.
func growing(runs ...observe.Run) func() observe.Update {
	at := uint64(0)
	return func() (next observe.Update) {
		end := uint64(float64(len(runs[0].Steps.Step)) / 100 * float64(runs[0].Steps.Step[0]))
		to := min(at+end, runs[0].Steps.Step[len(runs[0].Steps.Step)-1])
		if at == 0 {
			to = 50 * end
		}
		for _, r := range runs {
			if at == 0 {
				next.Runs = append(next.Runs, sample.Until(r, to))
			} else if to > at {
				next.Runs = append(next.Runs, sample.Since(r, at, to))
			}
		}
		at = to
		return next
	}
}
