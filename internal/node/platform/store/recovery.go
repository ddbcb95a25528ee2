package store

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// Recovery describes the damage that was found when the store was opened.
type Recovery struct {
	Damage string // a description of the damage; empty if the store was intact
	Lost   bool   // policies and modes are lost; existing workloads must keep the rules that the kernel has
}

// Recover opens s in dir. A file that is damaged or has a later schema is set aside unchanged, and policies and modes
// are restored from their copy if there is one.
//
// Each commit then renews the confirmation of a grace period in dir, so the caller must have removed an outdated one.
func Recover(s *Store, dir string, now time.Time, log *slog.Logger) (Recovery, error) {
	s.graceDir = dir
	err := s.open(dir)
	damage := ""
	if errors.Is(err, errLater) || errors.Is(err, ErrDamaged) {
		damage, err = setAside(dir, err, now)
		if err != nil {
			return Recovery{}, err
		}
		err = s.open(dir)
	}
	if err != nil {
		return Recovery{}, err
	}
	recovery, err := s.restoreCopy(dir, damage, now, log)
	if err != nil {
		err = errors.Join(err, s.Close())
	}
	return recovery, err
}

// setAside renames a store that cannot be opened because of cause, and returns a description of the damage.
func setAside(dir string, cause error, now time.Time) (damage string, err error) {
	file := filepath.Join(dir, FileName)
	aside := file + ".damaged-"
	if errors.Is(cause, errLater) {
		aside = file + ".later-"
		cause = fmt.Errorf("%s has the format of a later release", file)
	}
	aside += now.UTC().Format("20060102T150405.000000")
	if err := os.Rename(file, aside); err != nil {
		return "", err
	}
	return fmt.Sprintf("%v; it was set aside as %s, with the history, learned calls and counters", cause, aside), nil
}

// restoreCopy restores the policies and modes from their copy if the store differs from it, or marks them as lost if a
// damaged store has no copy. Then it writes a new copy. damage describes any damage to the store.
func (s *Store) restoreCopy(dir, damage string, now time.Time, log *slog.Logger) (Recovery, error) {
	rules, err := readCopy(dir)
	if err != nil {
		log.Error("copy of policies and modes not read", "err", err)
	}
	switch {
	case rules != nil:
		if damage, err = s.restoreIfDifferent(rules, damage, now); err != nil {
			return Recovery{}, err
		}
	case damage != "":
		if err := s.putMeta("that policies are lost", keyLost, []byte("1")); err != nil {
			return Recovery{}, err
		}
	}

	if err := s.writeCopy(); err != nil { // a full disk must not keep the daemon from starting
		log.Warn("no copy of policies and modes", "err", err)
	}
	lost, err := s.meta(keyLost)
	return Recovery{Damage: damage, Lost: lost != nil}, err
}

// restoreIfDifferent restores the policies and modes from their copy if the store differs from it. It returns damage,
// extended by a description of what it restored.
func (s *Store) restoreIfDifferent(rules *rulesCopy, damage string, now time.Time) (string, error) {
	differs, readErr := rules.differs(s)
	if !differs {
		return damage, nil
	}
	if damage == "" {
		damage = fmt.Sprintf("%s: %v: its policies and modes are not those that were applied", s.db.Path(), ErrDamaged)
		if readErr != nil {
			damage += fmt.Sprintf(" (%v)", readErr)
		}
	}
	if err := s.restoreRules(rules, now); err != nil {
		return "", err
	}
	damage += fmt.Sprintf("; %s and %s were restored from %s",
		count.Of(len(rules.Policies), "policy", "policies"), count.Of(len(rules.Modes), "mode", "modes"), CopyFile)
	return damage, nil
}
