import type { File } from './api';

/** download saves a text in the browser's download folder. Several opened files are saved as one. */
export function download(file: File) {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob([file.data], { type: 'application/yaml' }));
  link.download = file.name && !file.name.includes(', ') ? file.name : 'policies.yaml';
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}
