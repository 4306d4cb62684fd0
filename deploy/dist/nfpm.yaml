# The Debian package. The script "pack" sets the variables.
name: freshet
arch: ${ARCH}
version: ${VERSION}
section: net
maintainer: freshet maintainers
description: Edge fan-out relay for Server-Sent Events
depends: [passwd]
contents:
  - {src: "${BINARY}", dst: /usr/bin/freshet, expand: true, file_info: {mode: 0755}}
  - {src: "${UNIT}", dst: /usr/lib/systemd/system/freshet.service, expand: true}
  # postinstall copies this to /etc. As a conffile, dpkg would replace an unedited one that is in use.
  - {src: deploy/systemd/freshet.yaml, dst: /usr/share/freshet/freshet.yaml}
  - {src: "${MANUAL}", dst: /usr/share/doc/freshet, type: tree, expand: true}
scripts:
  postinstall: deploy/dist/postinstall
  preremove: deploy/dist/preremove
