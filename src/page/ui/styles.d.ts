/** The bundler collects the style sheets that the components import. */

declare module '*.css';
