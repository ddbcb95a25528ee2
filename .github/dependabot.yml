version: 2
updates:
  - package-ecosystem: gomod
    # The second and third module import the first, so one pull request updates a dependency in all three.
    directories: [/, /deploy/release, /test/ui]
    schedule: {interval: weekly}
    ignore:
      - {dependency-name: github.com/spf13/pflag, versions: [1.1.0]} # see go.mod
    groups:
      kubernetes: # they work only at the same version
        patterns: ["k8s.io/*", "sigs.k8s.io/*", "helm.sh/*"]
      go:
        patterns: ["*"]
        exclude-patterns: ["k8s.io/*", "sigs.k8s.io/*", "helm.sh/*"]
        update-types: [minor, patch]
  - package-ecosystem: gomod
    directories: [/test/bench/plot, /test/kube, /test/tools]
    schedule: {interval: monthly}
    groups:
      kubernetes:
        patterns: ["k8s.io/*", "sigs.k8s.io/*"]
  - package-ecosystem: npm # run `make web` on its branch, because web/dist is committed
    directory: /web
    schedule: {interval: monthly}
    groups:
      web:
        patterns: ["*"]
        update-types: [minor, patch]
  - package-ecosystem: npm
    directory: /docs/site
    schedule: {interval: monthly}
    groups:
      site:
        patterns: ["*"]
        update-types: [minor, patch]
  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: monthly}
    groups:
      actions:
        patterns: ["*"]
