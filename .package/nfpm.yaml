# The description of the deb and rpm packages. .package/package appends the installed files to the contents.
name: dfs
arch: ${ARCH}
platform: linux
version: ${VERSION}
section: admin
priority: optional
maintainer: The dfs developers
description: |-
  one drive made of many machines
  dfs joins the disks of several machines into one drive, which each of them mounts. Files are stored on more than one.
license: Apache-2.0
depends: [fuse3]
recommends: [restic] # for dfsctl backup
suggests: [heif-thumbnailer, ffmpeg] # for the thumbnails of HEIC, AVIF and videos
rpm:
  buildhost: localhost # instead of this machine's name, so that the package is reproducible
  scripts:
    posttrans: .package/after-install # rpm deletes the files of the old version after postinstall
overrides:
  deb:
    scripts:
      postinstall: .package/after-install
  rpm:
    depends: [fuse3, /bin/sh] # the scripts need it before they run
    suggests: [libheif-tools, ffmpeg]
scripts:
  preinstall: .package/before-install
  preremove: .package/before-remove
  postremove: .package/after-remove
contents:
- {dst: /var/lib/dfs, type: dir, file_info: {mode: 0700}}
- {src: '@ROOT@/usr/share/doc/dfs/dfsd.toml', dst: /etc/dfs/dfsd.toml, type: config|noreplace}
- {src: /usr/bin/dfsd, dst: /usr/sbin/mount.dfs, type: symlink}
- {src: ../site-functions/_dfsd, dst: /usr/share/zsh/vendor-completions/_dfsd, type: symlink, packager: deb}
- {src: ../site-functions/_dfsctl, dst: /usr/share/zsh/vendor-completions/_dfsctl, type: symlink, packager: deb}
