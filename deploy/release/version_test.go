package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/sassoftware/go-rpmutils"
	"k8s.io/apimachinery/pkg/api/validate/content"
)

// TestEveryCommitIsAnUpgrade releases each commit of a small repository. They all have the same time.
func TestEveryCommitIsAnUpgrade(t *testing.T) {
	root, built := t.TempDir(), t.TempDir()
	source, err := os.ReadFile("../../internal/version/version.go")
	if err != nil {
		t.Fatal(err)
	}
	put(t, root, "internal/version/version.go", string(source))
	put(t, root, "go.mod", "module example.com/small\n\ngo 1.27.0\n")
	put(t, root, "cmd/small/main.go", `package main; import "example.com/small/internal/version"; func main() { print(version.Release()) }`)
	git := func(args ...string) {
		cmd := exec.Command("git", append([]string{"-C", root, "-c", "user.name=Test", "-c", "user.email=test@example.com"}, args...)...)
		cmd.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL="+os.DevNull, "GIT_AUTHOR_DATE=2026-01-02T03:04:05Z", "GIT_COMMITTER_DATE=2026-01-02T03:04:05Z")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("git %v: %v: %s", args, err, out)
		}
	}
	git("init")

	before := artifactsOf(t, release{version: "v0.7.0"})
	for _, commit := range []struct {
		next   string
		tagged bool
	}{
		{"v0.8.0", false}, {"v0.8.0", false}, {"v0.8.0", false}, {"v0.8.0", true}, {"v0.8.0", false},
		{"v0.9.0-rc.1", false}, {"v0.9.0-rc.1", true}, {"v0.9.0", false}, {"v0.9.0", true},
	} {
		put(t, root, versionFile, commit.next+"\n")
		git("add", ".")
		git("commit", "--allow-empty", "-m", "change")
		if commit.tagged {
			git("tag", commit.next)
		}
		if err := buildFor(root, platform{}, built, "small"); err != nil {
			t.Fatal(err)
		}
		program := filepath.Join(built, "small")
		r, err := stamped(root, program)
		if err != nil {
			t.Fatal(err)
		}

		reported, err := exec.Command(program).CombinedOutput()
		if err != nil || string(reported) != r.version || (r.version == commit.next) != commit.tagged {
			t.Errorf("%+v: the release is %s, and its program reports %s, %v", commit, r.version, reported, err)
		}
		if problems := content.IsLabelValue(r.tag()); problems != nil {
			t.Errorf("%s: %v", r.tag(), problems)
		}
		after := artifactsOf(t, r)
		if after.manifests == before.manifests || !strings.Contains(after.manifests, "image: "+repository+":"+r.version+"\n") {
			t.Errorf("%s: the manifests have no new image", r.version)
		}
		if err := exec.Command("dpkg", "--compare-versions", before.deb, "lt", after.deb).Run(); err != nil {
			t.Errorf("deb %s is no upgrade from %s: %v", after.deb, before.deb, err)
		}
		if rpmutils.Vercmp(before.rpm, after.rpm) >= 0 {
			t.Errorf("rpm %s is no upgrade from %s", after.rpm, before.rpm)
		}
		before = after
	}
}

// artifacts has the manifests of a release, and the versions of its packages.
type artifacts struct{ manifests, deb, rpm string }

func artifactsOf(t *testing.T, r release) artifacts {
	t.Helper()
	dir, files := t.TempDir(), map[string][]byte{}
	for _, name := range slices.Concat(programs, []string{"completion.bash", "completion.fish", "completion.zsh"}) {
		put(t, dir, name, name)
	}
	err := chartFiles("../..", r, files)
	for format := range formats {
		if err == nil {
			files[format], err = pack(format, runtime.GOARCH, "../..", dir, dir, nil, r)
		}
	}
	if err != nil {
		t.Fatal(err)
	}

	put(t, dir, "package.deb", string(files["deb"]))
	deb, err := exec.Command("dpkg-deb", "--field", filepath.Join(dir, "package.deb"), "Version").Output()
	if err != nil {
		t.Fatal(err)
	}
	header, err := rpmutils.ReadHeader(bytes.NewReader(files["rpm"]))
	if err != nil {
		t.Fatal(err)
	}
	rpm, err := header.GetNEVRA()
	if err != nil {
		t.Fatal(err)
	}
	return artifacts{string(files["bulkhead-"+r.tag()+".yaml"]), strings.TrimSpace(string(deb)), rpm.Version}
}

func put(t *testing.T, dir, name, text string) {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestWriteReplacesThePreviousRelease(t *testing.T) {
	out := t.TempDir()
	put(t, out, "notes.txt", "not of a release")
	for _, name := range []string{"chart-1.tgz", "chart-2.tgz"} {
		if err := write(out, map[string][]byte{name: nil}); err != nil {
			t.Fatal(err)
		}
	}
	got, err := filepath.Glob(out + "/*")
	if want := []string{out + "/" + sumsFile, out + "/chart-2.tgz", out + "/notes.txt"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}
