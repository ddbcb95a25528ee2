package protect

import "testing"

// TestUndo reverts an allow in spite of later edits of the same policies, and then walks back.
func TestUndo(t *testing.T) {
	s := newShop(t, "learn")
	s.enforce("-n shop")
	s.expect("web db 80 deny")
	s.await("bulkhead review", "shop/db TCP/80")
	undo := s.printed(s.run(0, "bulkhead allow shop/web shop/db 80"), "To revert this change:")
	s.run(0, "bulkhead allow shop/web shop/db 81 && bulkhead deny shop/web shop/api 80")

	s.run(0, undo+" --dry-run", "allow shop/web shop/db 80", "would change")
	s.run(0, "mkdir files && for p in web db; do bulkhead policy get shop/$p > files/$p.yaml; done")
	s.run(0, undo+" --out files -o json", "files/web.yaml", "files/db.yaml")
	s.expect("web db 80 allow")

	// The decision is withdrawn, so protect asks again instead of adding the rule.
	s.run(0, undo)
	s.run(0, "bulkhead policy apply -f files", "unchanged  Policy shop/db", "unchanged  Policy shop/web")
	s.run(0, protectShop+" --yes", "run: bulkhead allow shop/web shop/db TCP/80")
	s.expect("web db 80 deny", "web db 81 allow", "web api 80 deny")
	s.run(3, undo, "undone already")
	s.run(3, "bulkhead undo 1", "conflicts with the later change")

	s.run(0, "bulkhead undo -o json", `"undone"`)
	s.expect("web db 80 deny", "web db 81 allow", "web api 80 allow")
	s.run(0, "bulkhead undo")
	s.run(0, protectShop+" --yes")
	s.expect("web db 80 deny", "web db 81 deny", "web api 80 allow")
}
