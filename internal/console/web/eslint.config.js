import js from '@eslint/js';

const markup = ['innerHTML', 'outerHTML', 'insertAdjacentHTML', 'setHTMLUnsafe', 'srcdoc'];

export default [
  { ignores: ['static/terminal/xterm'] },
  js.configs.recommended,
  {
    rules: {
      // TypeScript reports undefined names, and knows the browser's globals.
      'no-undef': 'off',
      'eqeqeq': 'error',
      'max-len': ['error', 140],
      'no-eval': 'error',
      'no-restricted-properties': ['error', ...markup.map((property) => ({ property, message: 'Use textContent.' }))],
      'no-shadow': 'error',
      'no-var': 'error',
      'prefer-const': 'error',
    },
  },
  { files: ['static/terminal/*.js'], languageOptions: { sourceType: 'script' } },
];
