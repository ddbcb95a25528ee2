package ui

import (
	"bufio"
	"context"
	"fmt"
	"iter"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

const patience = 2 * time.Minute // for anything that has no promise of its own, on a busy machine

// browser is one page of one browser.
type browser struct {
	t    testing.TB
	ctx  context.Context
	said iter.Seq2[chromedp.ConsoleMessage, error]
}

// openMap runs `bulkhead ui` and opens its link. Both end with the test. gid is the group of who looks; 0: root.
func openMap(t testing.TB, bin, socket string, gid uint32) *browser {
	t.Helper()
	cmd := exec.Command(filepath.Join(bin, "bulkhead"), "--socket", socket, "ui")
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: gid, Gid: gid}}
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Signal(os.Interrupt)
		if err := cmd.Wait(); err != nil {
			t.Errorf("bulkhead ui, interrupted: %v", err)
		}
	})
	line, err := bufio.NewReader(out).ReadString('\n')
	must(t, err)
	_, link, ok := strings.Cut(strings.TrimSpace(line), "http://")
	if !ok {
		t.Fatalf("bulkhead ui said %q", line)
	}
	return openLink(t, "http://"+link)
}

// openLink shows the map in a window of 1440 by 900 pixels.
func openLink(t testing.TB, link string) *browser {
	t.Helper()
	ctx, stop := chromedp.NewContext(context.Background(), chromedp.WithAllocatorOptions(chromedp.NoSandbox))
	t.Cleanup(stop)
	b := &browser{t: t, ctx: ctx, said: chromedp.Console(ctx)}
	b.do(chromedp.EmulateViewport(1440, 900), chromedp.Navigate(link))
	b.until("the map", `document.querySelector(".card") !== null`)
	return b
}

// do carries out steps.
func (b *browser) do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	if err := chromedp.Do(ctx, steps...); err != nil {
		b.t.Fatalf("%v; the page: %s", err, b.text("body"))
	}
}

// errors are what the page threw until now. It ends the browser's page.
func (b *browser) errors() (out []string) {
	_ = chromedp.Cancel(b.ctx)
	for m, err := range b.said {
		if err != nil {
			break
		}
		if m.IsException() || m.Source == "security" {
			out = append(out, m.String())
		}
	}
	return out
}

// ask evaluates an expression.
func ask[T any](b *browser, expression string) (T, error) {
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	return chromedp.Run(ctx, chromedp.Evaluate[T](expression))
}

// click presses the button with these words, else the first that begins with them.
func (b *browser) click(words string) {
	b.t.Helper()
	b.until("a button "+words, fmt.Sprintf(`(() => {
		const all = [...document.querySelectorAll("button:not(:disabled)")], said = x => x.innerText.trim();
		const found = all.find(x => said(x) === %[1]q) ?? all.find(x => said(x).startsWith(%[1]q));
		found?.click();
		return found !== undefined;
	})()`, words))
}

// until waits for an expression to be true.
func (b *browser) until(what, expression string) {
	b.t.Helper()
	var err error
	if !wait.Within(patience, func() (is bool) {
		is, err = ask[bool](b, "Boolean("+expression+")")
		return is
	}) {
		b.t.Fatalf("%s: not there; %v; the page: %s", what, err, b.text("body"))
	}
}

// set gives a field a value as typing does.
func (b *browser) set(selector, event, value string) {
	b.t.Helper()
	b.until(selector, fmt.Sprintf(`(() => {
		const field = document.querySelector(%q);
		if (!field) return false;
		field.value = %q;
		field.dispatchEvent(new Event(%q, {bubbles: true}));
		return true;
	})()`, selector, value, event))
}

// write puts a text into the editor as pasting does, over what was there.
func (b *browser) write(text string) {
	b.t.Helper()
	b.until("the editor", fmt.Sprintf(`(() => {
		const field = document.querySelector(".code")?.shadowRoot?.querySelector(".cm-content");
		if (!field) return false;
		const pasted = new DataTransfer();
		pasted.setData("text/plain", %q);
		field.focus();
		field.dispatchEvent(new KeyboardEvent("keydown", {key: "a", ctrlKey: true, bubbles: true}));
		return !field.dispatchEvent(new ClipboardEvent("paste", {clipboardData: pasted, bubbles: true, cancelable: true}));
	})()`, text))
}

func (b *browser) text(selector string) string {
	text, err := ask[string](b, fmt.Sprintf("document.querySelector(%q)?.innerText ?? ''", selector))
	if err != nil {
		return err.Error()
	}
	return text
}

// slow lets so many bytes a second through; -1: all.
func (b *browser) slow(bytes float64) {
	b.t.Helper()
	_, err := chromedp.Call(b.ctx, network.EmulateNetworkConditionsByRule, network.EmulateNetworkConditionsByRuleParams{
		MatchedNetworkConditions: []*network.Conditions{{Latency: 200, DownloadThroughput: bytes, UploadThroughput: bytes}}})
	must(b.t, err)
}

// line is an expression for the line between two cards with a class.
func line(from, to, class string) string {
	return fmt.Sprintf(`document.querySelector('.wire%s[data-line="%s → %s"]') !== null`, class, from, to)
}

// inEditor is an expression about the text editor's own tree.
func inEditor(expression string) string {
	return `(editor => editor && ` + expression + `)(document.querySelector(".code")?.shadowRoot)`
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
