// Package browser tests the live page in a real browser. It is a separate module, so that dlnode does not depend on chromedp.
package browser

import (
	"context"
	"fmt"
	"iter"
	"os"
	"strings"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

// Start returns the context of a tab in a new Chromium, which is found on PATH. The function ends both.
func Start(ctx context.Context, further ...chromedp.ExecAllocatorOption) (context.Context, context.CancelFunc) {
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.DisableGPU, chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true))
	if os.Geteuid() == 0 {
		options = append(options, chromedp.NoSandbox) // Chromium's sandbox does not run as root
	}
	ctx, stop := chromedp.NewExecAllocator(ctx, append(options, further...)...)
	ctx, closeTab := chromedp.NewContext(ctx)
	return ctx, func() { closeTab(); stop() }
}

// Console is what a page has written to its console since a moment.
type Console iter.Seq2[chromedp.ConsoleMessage, error]

// Listen begins to listen to a tab's console.
func Listen(ctx context.Context) Console { return Console(chromedp.Console(ctx)) }

// Complaints returns the exceptions, errors and warnings logged so far, including the browser's own, and stops listening.
func (c Console) Complaints(ctx context.Context) (all []string, err error) {
	const end = "the end of what is asked for"
	if err := chromedp.Do(ctx, chromedp.Evaluate[chromedp.Void](fmt.Sprintf("console.log(%q)", end))); err != nil {
		return nil, err
	}
	for m, err := range c {
		switch {
		case err != nil:
			return all, err
		case m.Text == end:
			return all, nil
		case isUnanswered(m.Text):
		case m.Type == chromedp.ConsoleError, m.Type == chromedp.ConsoleWarning, m.Type == chromedp.ConsoleException:
			all = append(all, fmt.Sprintf("%s: %s (%s:%d)", m.Type, m.Text, m.URL, m.Line+1))
		}
	}
	return all, ctx.Err()
}

// isUnanswered reports whether a message is the browser's note on a port without a server. A page keeps asking the
// port of a node that has ended, and cannot suppress that note.
func isUnanswered(text string) bool {
	return strings.HasPrefix(text, "Failed to load resource: net::ERR_CONNECTION_")
}

// Screen sets the width of the window, and whether the system prefers dark colours. A narrow one is that of a phone.
func Screen(width int64, dark bool) chromedp.Action[chromedp.Void] {
	size := chromedp.EmulateViewport(width, 1000)
	if width < 700 {
		size = chromedp.EmulateViewport(width, 844, chromedp.EmulateMobile, chromedp.EmulateTouch)
	}
	scheme := "light"
	if dark {
		scheme = "dark"
	}
	return chromedp.Steps(size, chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := cdp.Call(ctx, t, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}},
		})
		return err
	}))
}
