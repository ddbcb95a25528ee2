# The allow removes the file of the denial. Applying the folder leaves that policy active, so the output has to delete it.
platform compose-folder
deploy shop/web tier=front
bulkhead deny shop/web world 443 --out policies
bulkhead allow shop/web world 443 --out policies
