'use strict';
const $ = id => document.getElementById(id);
const folder = location.origin + document.querySelector('main').dataset.folder;

for (const time of document.querySelectorAll('time')) {
  const date = new Date(time.textContent);
  time.title = date.toLocaleString();
  time.textContent = date.toLocaleDateString();
}

// send resolves to the finished request. Unlike fetch, XMLHttpRequest reports the progress of an upload.
function send(method, name, headers = {}, body = null) {
  return new Promise(done => {
    const request = new XMLHttpRequest();
    request.open(method, folder + encodeURIComponent(name));
    for (const [key, value] of Object.entries(headers)) request.setRequestHeader(key, value);
    request.upload.onprogress = e => {
      $('progress').textContent = `${name}: ${Math.floor(100 * e.loaded / (e.total || 1))} %`;
    };
    request.onloadend = () => done(request);
    request.send(body);
  });
}

function succeeded(name, request) {
  if (request.status >= 200 && request.status < 300) return true;
  const item = document.createElement('li');
  item.textContent = `${name}: ${request.responseText || 'the connection was lost; try again'}`;
  $('errors').append(item);
  return false;
}

// upload replaces a file only if the user agrees, and only the version that was there when the user was asked.
async function upload(file) {
  const old = await send('HEAD', file.name);
  const tag = old.status === 200 && old.getResponseHeader('ETag');
  if (tag && !confirm(`Replace ${file.name}?`)) return true;
  const headers = tag ? {'If-Match': tag} : {'If-None-Match': '*'};
  headers['X-OC-Mtime'] = Math.floor(file.lastModified / 1000);
  return succeeded(file.name, await send('PUT', file.name, headers, file));
}

if ($('upload')) {
  $('upload').onclick = () => $('files').click();
  $('files').onchange = async () => {
    const files = [...$('files').files];
    let stored = 0;
    $('errors').replaceChildren();
    $('upload').disabled = $('folder').disabled = true;
    window.onbeforeunload = e => e.preventDefault();
    for (const file of files) stored += await upload(file);
    window.onbeforeunload = null;
    $('upload').disabled = $('folder').disabled = false;
    $('files').value = '';
    $('progress').textContent = `${files.length - stored} of ${files.length} files were not stored.`;
    if (stored === files.length) {
      $('progress').textContent = '';
      location.reload();
    }
  };
  $('folder').onclick = async () => {
    const name = prompt('Name of the new folder');
    $('errors').replaceChildren();
    if (name && succeeded(name, await send('MKCOL', name))) location.reload();
  };
}
