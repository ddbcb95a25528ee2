# The folder has the policies of a GitLab runner's job. A new host has not stored the name that they select.
platform compose
deploy shop/db tier=data
deploy ops/db tier=data
deploy ci/build job gitlab
calls ci/build shop/db 5432
traffic
restart ci/build
traffic
script policy generate --out policies
